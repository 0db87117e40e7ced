// Command bundle turns the console's TypeScript into the files that package console embeds. It runs in the folder
// console and needs Go alone: the libraries come from third_party/npm. With -vendor it first makes that folder anew
// from node_modules, which `npm ci` fills.
package main

import (
	"bytes"
	"compress/gzip"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/evanw/esbuild/pkg/api"
)

// Folders, from the folder console.
const (
	distDir   = "dist"
	vendorDir = "../../third_party/npm"
)

// files are contents by name.
type files map[string][]byte

func main() {
	again := flag.Bool("vendor", false, "make "+vendorDir+" anew from node_modules first")
	flag.Parse()
	if err := run(*again); err != nil {
		fmt.Fprintln(os.Stderr, "bundle:", err)
		os.Exit(1)
	}
}

func run(again bool) error {
	root, err := os.Getwd()
	if err != nil {
		return err
	}
	if again {
		libraries, err := vendor(root)
		if err != nil {
			return err
		}
		if err := libraries.replace(vendorDir); err != nil {
			return err
		}
	}
	all, err := page(root)
	if err != nil {
		return err
	}
	packed, err := all.gzipped()
	if err != nil {
		return err
	}
	return packed.replace(distDir)
}

// options are common to all builds: modules for the browsers of the last three years.
func options(root string) api.BuildOptions {
	return api.BuildOptions{
		AbsWorkingDir: root, Outdir: "out", Bundle: true, Splitting: true, Format: api.FormatESModule,
		Engines: []api.Engine{
			{Name: api.EngineChrome, Version: "114"}, {Name: api.EngineFirefox, Version: "121"}, {Name: api.EngineSafari, Version: "16.4"},
		},
		MinifyWhitespace: true, MinifyIdentifiers: true, MinifySyntax: true, LegalComments: api.LegalCommentsNone,
		PreserveSymlinks: true, Metafile: true,
	}
}

// build runs esbuild. A warning is an error.
func build(o api.BuildOptions) (files, metafile, error) {
	result := api.Build(o)
	if said := append(result.Errors, result.Warnings...); len(said) > 0 {
		return nil, metafile{}, errors.New(strings.Join(api.FormatMessages(said, api.FormatMessagesOptions{}), ""))
	}
	made := files{}
	for _, f := range result.OutputFiles {
		made[filepath.Base(f.Path)] = f.Contents
	}
	meta, err := parseMetafile(result.Metafile)
	return made, meta, err
}

// gzipped has each file as NAME.gz, so that the daemon only copies bytes.
func (f files) gzipped() (files, error) {
	packed := files{}
	for name, data := range f {
		var b bytes.Buffer
		w, err := gzip.NewWriterLevel(&b, gzip.BestCompression)
		if err != nil {
			return nil, err
		}
		if _, err := w.Write(data); err != nil {
			return nil, err
		}
		if err := w.Close(); err != nil {
			return nil, err
		}
		packed[name+".gz"] = b.Bytes()
	}
	return packed, nil
}

// replace makes f all that a folder has, beside its README.md.
func (f files) replace(dir string) error {
	old, err := os.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("%w; run this in the folder console", err)
	}
	for name, data := range f {
		if err := os.WriteFile(filepath.Join(dir, name), data, 0o644); err != nil {
			return err
		}
	}
	for _, entry := range old {
		if _, kept := f[entry.Name()]; !kept && entry.Name() != "README.md" {
			if err := os.Remove(filepath.Join(dir, entry.Name())); err != nil {
				return err
			}
		}
	}
	return nil
}
