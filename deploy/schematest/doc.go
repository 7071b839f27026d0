// Package schematest checks the files of deploy that other programs read against
// those programs' own schemas: the Compose file by the loader that Docker Compose
// is made of, the Kubernetes manifests by the OpenAPI documents that Kubernetes
// publishes, the dashboard by Grafana's SDK. It is a module of its own, so that these
// are no dependencies of RaftLock, and has nothing but tests.
//
// The tests also reject unknown fields. They run nothing, so they cannot tell whether an image
// exists or a probe answers.
package schematest
