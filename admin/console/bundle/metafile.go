package main

import (
	"encoding/json"
	"fmt"
	"path"
	"slices"
)

// metafile is what esbuild says of a build: https://esbuild.github.io/api/#metafile.
type metafile struct {
	Outputs map[string]struct {
		EntryPoint string
		CSSBundle  string
		Imports    []struct{ Path, Kind string }
		Inputs     map[string]struct{}
	}
}

func parseMetafile(text string) (m metafile, _ error) {
	if err := json.Unmarshal([]byte(text), &m); err != nil {
		return m, fmt.Errorf("read esbuild's metafile: %w", err)
	}
	return m, nil
}

// needs names an output and all that a browser fetches with it, that one first. What it imports later is left out.
func (m metafile) needs(output string) (names []string) {
	todo := []string{output}
	for i := 0; i < len(todo); i++ {
		names = append(names, path.Base(todo[i]))
		for _, imported := range m.Outputs[todo[i]].Imports {
			if _, made := m.Outputs[imported.Path]; made && imported.Kind != "dynamic-import" && !slices.Contains(todo, imported.Path) {
				todo = append(todo, imported.Path)
			}
		}
	}
	return names
}
