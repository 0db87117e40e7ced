// Package render turns the files of a revision into what is applied: objects, Helm releases and Compose projects.
// It needs no cluster, and reads nothing outside of the files that it is given.
// docs/reference/source-files.md has the rules.
package render

import (
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"helm.sh/helm/v4/pkg/chart"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

// Options say what to render.
type Options struct {
	// Root is the top of the files, and Path the directory or file to render, below Root.
	Root, Path string
	// Name is the Source's. It names a chart or a Compose project at the top that has no name of its own.
	Name string
	// Namespace is for releases that name none. Objects keep an empty one: only a cluster knows which kinds have one.
	Namespace string
	Variables map[string]string
	// SecretVariables names those of Variables that are treated as the values of an encrypted .env.
	SecretVariables []string
	// Secret is the data of the Source's Secret: age keys, and logins for charts.
	Secret map[string][]byte
	// Download lets charts that are not among the files be downloaded. They are stored below Root, and are among
	// Contents.Used, so that the revision renders again without a network.
	Download bool
	// AnySite renders for sites whose variables and age keys are not known, as for a bundle. A variable without a value
	// stays as it is written, and so does what cannot be decrypted. The Contents are for Images and Used, not to apply.
	AnySite bool
}

// Contents is a rendered revision. It is never empty.
type Contents struct {
	Objects  []*unstructured.Unstructured
	Releases []Release
	Projects []*types.Project
	// Used are the files, links and whole directories, relative to Root, from which the same Contents render again.
	Used []string
	// Warnings say what was left out or is doubtful.
	Warnings []string

	root    string
	secrets secrets
	places  map[*unstructured.Unstructured]string
}

// Place is the file that one of Objects comes from, with its line if that is known.
func (c *Contents) Place(o *unstructured.Unstructured) string { return c.places[o] }

// Shown makes a text about c fit for the user: it has no decrypted values, and its paths begin at the top of the files.
func (c *Contents) Shown(text string) string {
	if len(c.root) > 1 {
		text = strings.NewReplacer(c.root+"/", "", "'"+c.root+"'", "'.'").Replace(text)
	}
	return c.secrets.conceal(text)
}

// Conceal gives an error about c the text of Shown. Nil stays nil.
func (c *Contents) Conceal(err error) error {
	if err == nil {
		return nil
	}
	return &shownError{cause: err, text: c.Shown(err.Error())}
}

// Release is a Helm release to install or upgrade.
type Release struct {
	Namespace, Name string
	Chart           chart.Charter
	Values          map[string]any
}
