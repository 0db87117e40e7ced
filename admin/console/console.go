// Package console serves the web console. It is files alone: what the page shows and changes, it asks the public API
// for, with the rights of whoever has signed in. Its source is TypeScript, in src; docs/design/console.md has the map.
package console

import (
	"bytes"
	"crypto/sha256"
	"embed"
	"fmt"
	"io/fs"
	"mime"
	"net/http"
	"path"
	"strings"
	"time"
)

// Path is where the page is.
const Path = "/console/"

// dist has each file as NAME.gz.
//
//go:generate go run ./bundle
//go:embed dist
var dist embed.FS

// policy has the browser run and ask for nothing but what comes from this peer. Editor and terminal set styles by
// themselves.
const policy = "default-src 'none'; script-src 'self'; style-src 'self' 'unsafe-inline'; img-src 'self' data:; " +
	"font-src 'self'; connect-src 'self'; form-action 'none'; base-uri 'none'; frame-ancestors 'none'"

const index = "index.html"

// Handler serves the page, to anybody: it has nothing of the cluster in it.
func Handler() http.Handler { return serve(dist) }

func serve(files fs.FS) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path+"/" == Path {
			http.Redirect(w, r, Path, http.StatusFound)
			return
		}
		name := strings.TrimPrefix(r.URL.Path, Path)
		if name == "" {
			name = index
		}
		packed, err := fs.ReadFile(files, "dist/"+name+".gz")
		switch {
		case r.Method != http.MethodGet && r.Method != http.MethodHead:
			w.Header().Set("Allow", "GET, HEAD")
			http.Error(w, "the console is only read", http.StatusMethodNotAllowed)
		case err != nil && name == index:
			http.Error(w, "this rookery was built without its console; build it with `make build`", http.StatusNotImplemented)
		case err != nil:
			http.Error(w, "the console has no such file; it begins at "+Path, http.StatusNotFound)
		default:
			describe(w.Header(), name, packed)
			http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(packed))
		}
	})
}

// describe sets the headers of a file.
func describe(h http.Header, name string, packed []byte) {
	h.Set("Content-Security-Policy", policy)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("Content-Encoding", "gzip") // every browser that can show the page knows it
	switch ext := path.Ext(name); ext {
	case ".woff2": // Go knows it only from the machine's own table
		h.Set("Content-Type", "font/woff2")
	default:
		h.Set("Content-Type", mime.TypeByExtension(ext))
	}
	if strings.Contains(name, "-") { // NAME-HASH.js
		h.Set("Cache-Control", "max-age=31536000, immutable")
		return
	}
	h.Set("Cache-Control", "no-cache") // ask whether it is still the same: the next version names other files
	h.Set("ETag", fmt.Sprintf(`"%x"`, sha256.Sum256(packed)))
}

// Asked tells whether a browser has asked for the API's root: a person wants to see the page.
func Asked(r *http.Request) bool {
	return r.URL.Path == "/" && r.Method == http.MethodGet && strings.Contains(r.Header.Get("Accept"), "text/html")
}
