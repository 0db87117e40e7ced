package main

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/evanw/esbuild/pkg/api"
)

const (
	entryPoint = "src/main.tsx"
	// placeholder, in src/index.html, becomes the links to the first page's files.
	placeholder = "<!-- files -->"
)

// page builds all files of the console. Each but index.html and licenses.txt has a hash of its content in its name.
func page(root string) (files, error) {
	o := sources(root, fromVendor(root))
	o.Plugins = append(o.Plugins, oneFirstChunk(root))
	o.EntryNames, o.ChunkNames, o.AssetNames = "[name]-[hash]", "[name]-[hash]", "[name]-[hash]"
	made, meta, err := build(o)
	if err != nil {
		return nil, err
	}
	var first []string
	for name, output := range meta.Outputs {
		if output.EntryPoint == entryPoint {
			first = append(meta.needs(output.CSSBundle), meta.needs(name)...)
		}
	}
	// The first style sheet has the rules of all pages. esbuild writes those of each later page once more.
	maps.DeleteFunc(made, func(name string, _ []byte) bool { return path.Ext(name) == ".css" && name != first[0] })
	template, err := os.ReadFile(filepath.Join(root, "src/index.html"))
	if err != nil {
		return nil, err
	}
	made["index.html"] = bytes.Replace(template, []byte(placeholder), []byte(links(first)), 1)
	made["licenses.txt"], err = os.ReadFile(filepath.Join(root, vendorDir, licensesFile))
	return made, err
}

// sources are the options for src, where library says what becomes of an import from npm.
func sources(root string, library func(api.OnResolveArgs) (api.OnResolveResult, error)) api.BuildOptions {
	o := options(root)
	o.EntryPoints = []string{entryPoint}
	o.Loader = map[string]api.Loader{".woff2": api.LoaderFile}
	o.Plugins = []api.Plugin{{Name: "npm", Setup: func(b api.PluginBuild) {
		b.OnResolve(api.OnResolveOptions{Filter: `^[@a-z][^:]*$`}, func(args api.OnResolveArgs) (api.OnResolveResult, error) {
			if args.Kind == api.ResolveEntryPoint {
				return api.OnResolveResult{}, nil
			}
			return library(args)
		})
	}}}
	return o
}

func fromVendor(root string) func(api.OnResolveArgs) (api.OnResolveResult, error) {
	return func(args api.OnResolveArgs) (api.OnResolveResult, error) {
		file := filepath.Join(root, vendorDir, vendorName(args.Path))
		if _, err := os.Stat(file); err != nil {
			return api.OnResolveResult{}, fmt.Errorf("%s is not vendored; run `make npm`: %w", args.Path, err)
		}
		return api.OnResolveResult{Path: file}, nil
	}
}

// oneFirstChunk has each module that is loaded later import the entry point. esbuild makes a chunk for each set of
// importers; without this the first page's code comes in thirty pieces.
func oneFirstChunk(root string) api.Plugin {
	const namespace = "later"
	return api.Plugin{Name: namespace, Setup: func(b api.PluginBuild) {
		b.OnResolve(api.OnResolveOptions{Filter: `^\.`}, func(args api.OnResolveArgs) (api.OnResolveResult, error) {
			if args.Kind != api.ResolveJSDynamicImport {
				return api.OnResolveResult{}, nil
			}
			name, err := filepath.Rel(root, filepath.Join(args.ResolveDir, args.Path))
			return api.OnResolveResult{Path: name, Namespace: namespace}, err
		})
		b.OnLoad(api.OnLoadOptions{Filter: ".", Namespace: namespace}, func(args api.OnLoadArgs) (api.OnLoadResult, error) {
			code := fmt.Sprintf(`import "./%s"; export * from "./%s"`, entryPoint, args.Path)
			return api.OnLoadResult{Contents: &code, ResolveDir: root}, nil
		})
	}}
}

// links has the browser ask for all files of the first page at once.
func links(names []string) string {
	var all []string
	for _, name := range names {
		format := `<link rel="modulepreload" href="%s">`
		switch {
		case path.Ext(name) == ".css":
			format = `<link rel="stylesheet" href="%s">`
		case path.Ext(name) == ".woff2":
			format = `<link rel="preload" as="font" crossorigin href="%s">`
		case strings.HasPrefix(name, "main-"):
			format = `<script type="module" src="%s"></script>`
		}
		all = append(all, fmt.Sprintf(format, name))
	}
	return strings.Join(all, "\n")
}
