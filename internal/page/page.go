// Package page serves web pages from embedded files. A Content-Security-Policy keeps the browser
// from loading or running anything else. All pages share the files look.css, icon.svg and dom.js.
//
// The package starts no goroutine.
package page

import (
	"bytes"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"path"
	"slices"
	"strings"
	"time"
)

//go:embed look.css icon.svg dom.js
var shared embed.FS

// types has the Content-Type of each kind of file.
var types = map[string]string{
	".html": "text/html; charset=utf-8",
	".css":  "text/css; charset=utf-8",
	".js":   "text/javascript; charset=utf-8",
	".svg":  "image/svg+xml",
}

// rules is the Content-Security-Policy: the page may use only its own files, and talk only to the
// program that serves it. No other page may show it in a frame.
const rules = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

// Page is a set of files.
type Page struct {
	files map[string]file
}

type file struct {
	kind, tag string
	content   []byte
}

// New makes a page from the files of one directory. The file index.html is the page itself. New
// panics if a file has an unknown type, which is a bug in the embedded files.
func New(dir fs.FS) *Page {
	p := &Page{files: map[string]file{}}
	for _, from := range []fs.FS{shared, dir} {
		err := fs.WalkDir(from, ".", func(name string, e fs.DirEntry, err error) error {
			if err != nil || e.IsDir() {
				return err
			}
			content, err := fs.ReadFile(from, name)
			p.add(name, content)
			return err
		})
		if err != nil {
			panic(fmt.Sprintf("read the embedded files of a web page: %v", err))
		}
	}
	return p
}

func (p *Page) add(name string, content []byte) {
	kind, known := types[path.Ext(name)]
	if !known {
		panic("unknown file extension in a web page: " + name)
	}
	sum := sha256.Sum256(content)
	p.files[name] = file{kind: kind, tag: `"` + hex.EncodeToString(sum[:8]) + `"`, content: content}
}

// Has reports whether the page has a file.
func (p *Page) Has(name string) bool {
	_, has := p.files[name]
	return has
}

// Names returns the names of all files.
func (p *Page) Names() []string { return slices.Sorted(maps.Keys(p.files)) }

// Serve sends the named file, which must exist. The browser must revalidate its cached copy each
// time, because another version of the program serves different files at the same URL.
func (p *Page) Serve(w http.ResponseWriter, r *http.Request, name string) {
	f := p.files[name]
	h := w.Header()
	h.Set("Content-Security-Policy", rules)
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	h.Set("Cache-Control", "no-cache")
	h.Set("ETag", f.tag)
	h.Set("Content-Type", f.kind)
	http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(f.content))
}

// LoopbackHost reports whether a Host header is localhost or a loopback address. This defeats DNS
// rebinding: a site can resolve its name to 127.0.0.1, but the browser still sends that name as
// Host.
func LoopbackHost(header string) bool {
	host := header
	if h, _, err := net.SplitHostPort(header); err == nil {
		host = h
	}
	if strings.EqualFold(host, "localhost") {
		return true
	}
	ip, err := netip.ParseAddr(strings.TrimSuffix(strings.TrimPrefix(host, "["), "]"))
	return err == nil && ip.Unmap().IsLoopback()
}

// Foreign reports whether a request is cross-origin. Browsers send an Origin header with every
// write request; other clients send none, and are not foreign.
func Foreign(r *http.Request) bool {
	origins := r.Header.Values("Origin")
	if len(origins) == 0 {
		return false
	}
	return len(origins) > 1 || !strings.EqualFold(origins[0], "http://"+r.Host)
}
