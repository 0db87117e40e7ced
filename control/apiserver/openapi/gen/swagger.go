package main

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	openapi_v2 "github.com/google/gnostic-models/openapiv2"
	"google.golang.org/protobuf/proto"
)

// swagger writes the one document of OpenAPI v2: what upstream's has of the group
// versions that are served.
func swagger(source, out string) error {
	raw, err := os.ReadFile(filepath.Join(source, "swagger.json"))
	if err != nil {
		return err
	}
	var doc map[string]any
	if err := json.Unmarshal(raw, &doc); err != nil {
		return err
	}
	paths, definitions := doc["paths"].(map[string]any), doc["definitions"].(map[string]any)
	metrics, kinds, err := describeMetrics(paths, definitions, "#/definitions/")
	if err != nil {
		return err
	}
	for p := range paths {
		if !slices.ContainsFunc(served(), func(gv string) bool { return strings.HasPrefix(p, "/"+gv+"/") }) {
			delete(paths, p)
		}
	}
	maps.Copy(paths, metrics)
	maps.Copy(definitions, kinds)
	keepUsed(paths, definitions, "#/definitions/")
	text, err := json.Marshal(doc)
	if err != nil {
		return err
	}
	parsed, err := openapi_v2.ParseDocument(text)
	if err != nil {
		return err
	}
	binary, err := proto.MarshalOptions{Deterministic: true}.Marshal(parsed)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Join(out, "v2"), 0o755); err != nil {
		return err
	}
	if err := writeCompressed(filepath.Join(out, "v2", "swagger.json.gz"), text); err != nil {
		return err
	}
	return writeCompressed(filepath.Join(out, "v2", "swagger.pb.gz"), binary)
}
