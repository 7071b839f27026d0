// Package site has the tests of the manual's web site, which "make release-check STEPS=site" runs.
//
// "make site" builds the site with Sphinx (conf.py), from a copy of the repository's Markdown
// (stage.py) and the Go client's comments (goref). Sphinx's parser, MyST, reads CommonMark as GitHub
// does. The theme (theme, markup.py) builds on the stylesheet of the demo. The search (search.ts,
// passages.py) is MiniSearch, and also works without a web server.
package site
