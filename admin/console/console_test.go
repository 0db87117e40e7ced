package console

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/fstest"
)

var built = fstest.MapFS{
	"dist/README.md":         {},
	"dist/index.html.gz":     {Data: []byte("page")},
	"dist/main-AB12.js.gz":   {Data: []byte("code")},
	"dist/font-AB1.woff2.gz": {Data: []byte("font")},
}

func ask(files fstest.MapFS, r *http.Request) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	serve(files).ServeHTTP(w, r)
	return w
}

func TestAnswers(t *testing.T) {
	for _, c := range []struct {
		method, path string
		code         int
		header, has  string
	}{
		{"GET", Path, 200, "Content-Security-Policy", "default-src 'none'"},
		{"GET", Path, 200, "Cache-Control", "no-cache"},
		{"GET", Path + "main-AB12.js", 200, "Cache-Control", "immutable"},
		{"GET", Path + "main-AB12.js", 200, "Content-Type", "javascript"},
		{"GET", Path + "font-AB1.woff2", 200, "Content-Type", "font/woff2"},
		{"GET", "/console", 302, "Location", Path},
		{"GET", Path + "README.md", 404, "", ""},
		{"GET", Path + "../dist/index.html", 404, "", ""},
		{"POST", Path, 405, "Allow", "GET"},
	} {
		w := ask(built, httptest.NewRequest(c.method, c.path, nil))
		if got := w.Header().Get(c.header); w.Code != c.code || !strings.Contains(got, c.has) {
			t.Errorf("%s %s: %d, %s: %q; want %d, %q", c.method, c.path, w.Code, c.header, got, c.code, c.has)
		}
	}
}

func TestUnchangedPageIsNotSentAgain(t *testing.T) {
	r := httptest.NewRequest("GET", Path, nil)
	r.Header.Set("If-None-Match", ask(built, r).Header().Get("ETag"))
	if w := ask(built, r); w.Code != http.StatusNotModified || w.Body.Len() > 0 {
		t.Errorf("asked again: %d, %d bytes", w.Code, w.Body.Len())
	}
}

func TestProgramWithoutConsoleSaysSo(t *testing.T) {
	w := ask(fstest.MapFS{}, httptest.NewRequest("GET", Path, nil))
	if w.Code != http.StatusNotImplemented || !strings.Contains(w.Body.String(), "make build") {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}
