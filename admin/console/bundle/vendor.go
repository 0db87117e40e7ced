package main

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/evanw/esbuild/pkg/api"
)

const licensesFile = "LICENSES.txt"

// vendorName is the file in third_party/npm that stands for an import from npm.
func vendorName(specifier string) string {
	name := strings.ReplaceAll(strings.TrimPrefix(specifier, "@"), "/", "-")
	if !isAsset(specifier) {
		name += ".js"
	}
	return name
}

func isAsset(specifier string) bool {
	return slices.Contains([]string{".css", ".woff2"}, path.Ext(specifier))
}

// vendor takes from node_modules what src imports: of each module only the names that are used.
func vendor(root string) (files, error) {
	used, err := imports(root)
	if err != nil {
		return nil, err
	}
	modules, assets := maps.Clone(used), files{}
	var inputs []string
	for specifier := range used {
		if isAsset(specifier) {
			delete(modules, specifier)
			inputs = append(inputs, "node_modules/"+specifier)
			if assets[vendorName(specifier)], err = os.ReadFile(filepath.Join(root, "node_modules", specifier)); err != nil {
				return nil, fmt.Errorf("%w; run `npm ci`", err)
			}
		}
	}
	made, meta, err := build(reexports(root, modules))
	if err != nil {
		return nil, err
	}
	for _, output := range meta.Outputs {
		inputs = slices.AppendSeq(inputs, maps.Keys(output.Inputs))
	}
	maps.Copy(made, assets)
	made[licensesFile], err = licenses(root, inputs)
	return made, err
}

// imports has the names that src imports, by module. It reads them off a build that leaves the libraries out, where
// esbuild has dropped the types and written every import in one form.
func imports(root string) (map[string][]string, error) {
	var mu sync.Mutex
	used := map[string][]string{}
	o := sources(root, func(args api.OnResolveArgs) (api.OnResolveResult, error) {
		if args.Kind == api.ResolveJSDynamicImport {
			return api.OnResolveResult{}, fmt.Errorf("import %s in a module of ours, and load that one later", args.Path)
		}
		mu.Lock()
		defer mu.Unlock()
		used[args.Path] = nil
		return api.OnResolveResult{Path: args.Path, External: true}, nil
	})
	made, _, err := build(o)
	statement := regexp.MustCompile(`\bimport ?([\w$]+)?,?(?:\{([^}]*)\})? ?from"([^"]+)"`)
	for _, code := range made {
		for _, m := range statement.FindAllStringSubmatch(string(code), -1) {
			names, ok := used[m[3]]
			if !ok {
				continue
			}
			if m[1] != "" {
				names = append(names, "default")
			}
			for binding := range strings.FieldsFuncSeq(m[2], func(r rune) bool { return r == ',' }) {
				names = append(names, strings.Fields(binding)[0])
			}
			slices.Sort(names)
			used[m[3]] = slices.Compact(names)
		}
	}
	return used, err
}

// reexports builds a file for each module that exports those names. What modules have in common goes into chunks.
func reexports(root string, modules map[string][]string) api.BuildOptions {
	const namespace = "reexport"
	o := options(root)
	for _, specifier := range slices.Sorted(maps.Keys(modules)) {
		o.EntryPointsAdvanced = append(o.EntryPointsAdvanced, api.EntryPoint{
			InputPath: namespace + ":" + specifier, OutputPath: strings.TrimSuffix(vendorName(specifier), ".js"),
		})
	}
	o.Plugins = []api.Plugin{{Name: namespace, Setup: func(b api.PluginBuild) {
		b.OnResolve(api.OnResolveOptions{Filter: "^" + namespace + ":"}, func(args api.OnResolveArgs) (api.OnResolveResult, error) {
			return api.OnResolveResult{Path: strings.TrimPrefix(args.Path, namespace+":"), Namespace: namespace}, nil
		})
		b.OnLoad(api.OnLoadOptions{Filter: ".", Namespace: namespace}, func(args api.OnLoadArgs) (api.OnLoadResult, error) {
			code := fmt.Sprintf("export { %s } from %q", strings.Join(modules[args.Path], ", "), args.Path)
			return api.OnLoadResult{Contents: &code, ResolveDir: root}, nil
		})
	}}}
	return o
}

// licenses joins the license files of the packages that the inputs are of.
func licenses(root string, inputs []string) ([]byte, error) {
	folder := regexp.MustCompile(`^.*node_modules/((?:@[^/]+/)?[^/]+)`)
	packages := map[string]string{}
	for _, input := range inputs {
		if m := folder.FindStringSubmatch(input); m != nil {
			packages[m[1]] = m[0]
		}
	}
	var all bytes.Buffer
	for _, name := range slices.Sorted(maps.Keys(packages)) {
		found, err := filepath.Glob(filepath.Join(root, packages[name], "LICEN[CS]E*"))
		if err != nil || len(found) == 0 {
			return nil, fmt.Errorf("the package %s has no license file", name)
		}
		text, err := os.ReadFile(found[0])
		if err != nil {
			return nil, err
		}
		fmt.Fprintf(&all, "==== %s\n\n%s\n\n", name, bytes.TrimSpace(text))
	}
	return all.Bytes(), nil
}
