package access

import (
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/endpoints/request"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/admin/machines/selfupdate"
	"github.com/rundigitalplatform/rookery/admin/status/monitor"
	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/node/images/exchange"
	"github.com/rundigitalplatform/rookery/peer/routes/bundles"
	"github.com/rundigitalplatform/rookery/volume/copies"
)

// patternsOf are those of a ServeMux, which has no method that lists them.
func patternsOf(t *testing.T, mux http.Handler) (all []string) {
	seen := map[uintptr]bool{}
	var walk func(reflect.Value)
	walk = func(v reflect.Value) {
		switch v.Kind() {
		case reflect.Pointer:
			if !v.IsNil() && !seen[v.Pointer()] {
				seen[v.Pointer()] = true
				walk(v.Elem())
			}
		case reflect.Struct:
			if v.Type().String() == "http.pattern" {
				all = append(all, v.FieldByName("str").String())
			}
			for i := range v.NumField() {
				walk(v.Field(i))
			}
		case reflect.Slice:
			for i := range v.Len() {
				walk(v.Index(i))
			}
		case reflect.Map:
			for each := v.MapRange(); each.Next(); {
				walk(each.Value())
			}
		}
	}
	if walk(reflect.ValueOf(mux)); len(all) == 0 {
		t.Fatalf("no routes were found in a %T", mux)
	}
	return all
}

// pathsInSource are the whole patterns, paths and prefixes under /rookery/v1/ that the program spells out.
func pathsInSource(t *testing.T) (all []string) {
	spelled := regexp.MustCompile(`^"([A-Z]+ )?` + v1)
	err := filepath.WalkDir("../../..", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && slices.Contains([]string{"test", "third_party", "bin", ".git"}, d.Name()):
			return filepath.SkipDir
		case !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go"):
			return nil
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for node := range ast.Preorder(file) {
			if text, ok := node.(*ast.BasicLit); ok && spelled.MatchString(text.Value) {
				all = append(all, strings.Trim(text.Value, `"`))
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// requestFor is one that a pattern matches.
func requestFor(pattern string) *http.Request {
	method, path, ok := strings.Cut(pattern, " ")
	if !ok {
		method, path = http.MethodGet, pattern
	}
	return httptest.NewRequest(method, regexp.MustCompile(`\{.*?\}`).ReplaceAllString(path, "x"), nil)
}

func TestEveryRouteIsListed(t *testing.T) {
	muxes := map[string]http.Handler{
		adminwire.Prefix: new(adminapi.Server).Handler(), adminwire.Prefix + "problems/": new(monitor.Monitor).Handler(),
		copies.Prefix: new(copies.Copier).Handler(), exchange.Prefix: new(exchange.Exchange).Handler(nil),
		selfupdate.Prefix: new(bundles.Server).Handler(),
	}
	served := slices.DeleteFunc(pathsInSource(t), func(path string) bool { return muxes[path] != nil })
	for _, mux := range muxes {
		served = append(served, patternsOf(t, mux)...)
	}
	table, used := newTable(), map[string]bool{}
	for _, pattern := range served {
		rt, listed := table.find(requestFor(pattern))
		if used[rt.pattern] = true; !listed {
			t.Errorf("%s is served: say in routes.go who may use it, and whether it is audited", pattern)
		}
	}
	for _, rt := range routes() {
		if !used[rt.pattern] && !slices.Contains(agentRoutes(), rt) {
			t.Errorf("%s is listed, and nothing serves it", rt.pattern)
		}
		reads := strings.HasPrefix(rt.pattern, "GET ")
		if !reads && !rt.audited && !slices.Contains(slices.Concat(peerRoutes(), agentRoutes()), rt) {
			t.Errorf("%s may change something, and is not audited", rt.pattern)
		}
	}
}

func TestGuard(t *testing.T) {
	var logged string
	guard := Guard(Config{
		Peer: func(r *http.Request) (string, error) {
			if r.Header.Get("Who") != "peer" {
				return "", errors.New("no peer")
			}
			return "h2", nil
		},
		User: func(r *http.Request) (user.Info, error) {
			groups, known := map[string][]string{"admin": {adminapi.Group}, "bob": nil}[r.Header.Get("Who")]
			if !known {
				return nil, errors.New("none was shown")
			}
			return &user.DefaultInfo{Name: r.Header.Get("Who"), Groups: groups}, nil
		},
		Audit: func(w http.ResponseWriter, r *http.Request, caller user.Info, h http.Handler) {
			if logged = "anonymous"; caller != nil {
				logged = caller.GetName()
			}
			h.ServeHTTP(w, r)
		},
	}, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	for _, tt := range []struct {
		who, request string
		code         int
		logged       string
	}{
		{"admin", "GET /rookery/v1/backup?keys", 200, "admin"},
		{"peer", "GET /rookery/v1/backup?keys", 403, "system:node:h2"},
		{"peer", "GET /rookery/v1/%62ackup", 403, "system:node:h2"},
		{"peer", "GET /rookery/v1/status/../backup", 404, ""},
		{"bob", "GET /rookery/v1/backup", 403, "bob"},
		{"", "GET /rookery/v1/backup", 403, "anonymous"},
		{"admin", "POST /rookery/v1/tokens", 200, "admin"},
		{"peer", "POST /rookery/v1/tokens", 403, "system:node:h2"},
		{"peer", "POST /rookery/v1/rotations/ca", 403, "system:node:h2"},
		{"admin", "GET /rookery/v1/archives/v", 200, "admin"},
		{"admin", "GET /rookery/v1/status", 200, ""},
		{"admin", "GET /rookery/v1/authorities", 403, "admin"},
		{"admin", "GET /exec/default/web/web", 403, "admin"},
		{"peer", "GET /agent/exec/default/web/web", 200, "system:node:h2"},
		{"peer", "POST /rookery/v1/lease", 200, ""},
		{"", "POST /rookery/v1/join", 200, "anonymous"},
		{"bob", "GET /rookery/v1/namespaces/shop/problems", 200, ""},
		{"admin", "GET /rookery/v1/namespaces/shop/problems", 200, ""},
		{"peer", "GET /rookery/v1/namespaces/shop/problems", 403, ""},
		{"", "GET /rookery/v1/namespaces/shop/problems", 401, ""},
		{"bob", "GET /rookery/v1/namespaces/shop/../../status", 403, "bob"},
		{"bob", "POST /rookery/v1/namespaces/shop/deployments/web/undo", 200, "bob"},
		{"admin", "POST /rookery/v1/later", 200, "admin"},
		{"bob", "POST /rookery/v1/later", 403, "bob"},
		{"peer", "POST /rookery/v1/later", 404, ""},
	} {
		r, w := requestFor(tt.request), httptest.NewRecorder()
		r.Header.Set("Who", tt.who)
		logged = ""
		if guard.ServeHTTP(w, r); w.Code != tt.code || logged != tt.logged {
			t.Errorf("%s by %q: %d, logged as %q; want %d, %q", tt.request, tt.who, w.Code, logged, tt.code, tt.logged)
		}
	}
}

func TestARouteForUsersActsOnlyAsItsSender(t *testing.T) {
	guard := Guard(Config{
		Peer:  func(*http.Request) (string, error) { return "", errors.New("no peer") },
		User:  func(*http.Request) (user.Info, error) { return &user.DefaultInfo{Name: "bob"}, nil },
		Audit: func(w http.ResponseWriter, r *http.Request, _ user.Info, h http.Handler) { h.ServeHTTP(w, r) },
	}, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if u, _ := request.UserFrom(r.Context()); u == nil || u.GetName() != "bob" {
			t.Errorf("the handler acts as %v", u)
		}
	}))
	for header, want := range map[string]int{
		"Sec-Fetch-Site: same-origin": 200, "Sec-Fetch-Site: cross-site": 403, "Impersonate-User: alice": 400,
	} {
		r, w := requestFor("POST /rookery/v1/namespaces/shop/deployments/web/undo"), httptest.NewRecorder()
		name, value, _ := strings.Cut(header, ": ")
		r.Header.Set(name, value)
		if guard.ServeHTTP(w, r); w.Code != want {
			t.Errorf("with %s: %d, want %d", header, w.Code, want)
		}
	}
}
