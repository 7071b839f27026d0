// Package site has the tests of the manual's web site, which "make site-test" runs.
//
// "make site" builds the site with Sphinx (conf.py), from a copy of the repository's Markdown
// (stage.py) and the Go client's comments (goref). Sphinx's parser, MyST, reads CommonMark as GitHub
// does, and its search also works in pages that are opened from a disk.
package site
