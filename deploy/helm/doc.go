// Package helm has only tests, of the chart in raftlock/ and of the files that render.sh makes from
// it. They need Helm, and no cluster.
package helm
