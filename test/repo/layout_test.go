package repo

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const module = "github.com/rundigitalplatform/rookery/"

// layers lists the top-level source folders from the top down. A folder imports only itself and the folders after it.
var layers = []string{
	"test", "cmd", "peer", "admin", "apps", "control", "node", "network", "dnsserver", "volume", "cluster", "api",
	"raftstore", "runtime", "internal", "configs",
}

// layerOf returns the index in layers of a path in this module, or -1.
func layerOf(path string) int {
	folder, _, _ := strings.Cut(path, "/")
	return slices.Index(layers, folder)
}

// each calls f for every Go file of ours that is not a test.
func each(t *testing.T, f func(path string, file *ast.File)) {
	t.Helper()
	err := filepath.WalkDir(".", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && (strings.HasPrefix(d.Name(), ".") && path != "." || slices.Contains([]string{"bin", "third_party", "node_modules"}, d.Name())):
			return filepath.SkipDir
		case d.IsDir() || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go"):
			return nil
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ParseComments)
		if err != nil {
			return err
		}
		f(path, file)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestNoImportRunsUpwards(t *testing.T) {
	each(t, func(path string, file *ast.File) {
		from := layerOf(path)
		if from < 0 {
			t.Errorf("%s is in an unknown top-level folder: ARCHITECTURE.md says where code goes", path)
			return
		}
		for _, imp := range file.Imports {
			target, ours := strings.CutPrefix(strings.Trim(imp.Path.Value, `"`), module)
			if ours && layerOf(target) < from {
				t.Errorf("%s imports %s, which is above %s", path, target, layers[from])
			}
		}
	})
}

func TestArchitectureListsTheFoldersInOrder(t *testing.T) {
	var listed []string
	for _, row := range regexp.MustCompile(`(?m)^\| \[(\w+)\]\(\w+/\) \|`).FindAllStringSubmatch(textOf(t, "ARCHITECTURE.md"), -1) {
		listed = append(listed, row[1])
	}
	if !slices.Equal(listed, layers) {
		t.Errorf("ARCHITECTURE.md lists\n%v, want\n%v", listed, layers)
	}
}

func TestEveryPackageSaysWhatItDoes(t *testing.T) {
	doc := map[string]bool{}
	for _, folder := range layers {
		doc[folder] = false
	}
	each(t, func(path string, file *ast.File) {
		dir := filepath.Dir(path)
		doc[dir] = doc[dir] || (file.Doc != nil && len(file.Doc.Text()) > 40)
	})
	for dir, ok := range doc {
		if !ok {
			t.Errorf("package %s has no doc comment that says what it does", dir)
		}
	}
}

// Composition is written out in peer: no init functions, but where the order of
// initialisation itself is the point.
func TestNothingHappensAtImport(t *testing.T) {
	each(t, func(path string, file *ast.File) {
		switch path {
		case "cmd/rookery/quietqueues/quietqueues.go", "cmd/kubectl/english/english.go", "cmd/internal/headroom/headroom.go":
			return
		}
		for _, d := range file.Decls {
			if f, ok := d.(*ast.FuncDecl); ok && f.Recv == nil && f.Name.Name == "init" {
				t.Errorf("%s has an init function", path)
			}
		}
	})
}

// Package peer only wires: a feature is a type of its own, in a package below it.
func TestPeerHasFewMethods(t *testing.T) {
	methods := 0
	each(t, func(path string, file *ast.File) {
		for _, d := range file.Decls {
			f, ok := d.(*ast.FuncDecl)
			if ok && f.Recv != nil && filepath.Dir(path) == "peer" && types.ExprString(f.Recv.List[0].Type) == "*Peer" {
				methods++
			}
		}
	})
	if methods == 0 || methods >= 30 {
		t.Errorf("peer.Peer has %d methods, want fewer than 30", methods)
	}
}
