package admin

import (
	"io/fs"
	"net/http"
)

// pagePolicy lets the page load only what this server has.
const pagePolicy = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

// addPage adds the files of the page.
func (a *Admin) addPage(files fs.FS) {
	if files == nil {
		return
	}
	serve := func(name string) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Security-Policy", pagePolicy)
			w.Header().Set("Cache-Control", "no-cache")
			http.ServeFileFS(w, r, files, name)
		}
	}
	names, _ := fs.Glob(files, "*") // the pattern is valid
	for _, name := range names {
		path := "/" + name
		if name == "index.html" {
			path = "/{$}"
		}
		a.addPublicRoute(path, serve(name))
	}
}
