// Package siteconfig stores the settings that are the same on every peer: in the cluster's state, and in the copy that
// each peer starts from. It knows what no setting means. Package cmd/rookery declares and validates them, and
// peer/sitesettings applies them. See docs/design/settings.md.
package siteconfig

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"strings"
)

// Value is that of one setting.
type Value struct {
	// Text is written as on the command line. It is empty for a setting that names a file.
	Text string `json:"text,omitempty"`
	// Content is that of the file, and Included that of the files which it names, by their paths.
	Content  []byte            `json:"content,omitempty"`
	Included map[string][]byte `json:"included,omitempty"`
	// Secret has the above stored encrypted, and never shown.
	Secret bool `json:"secret,omitempty"`
	// Source says where a peer has its own value from: "flag", "environment" or "file".
	Source string `json:"source,omitempty"`
	// HasDefault marks a peer's own value that replaces a default, and does not turn something on.
	HasDefault bool `json:"hasDefault,omitempty"`
}

// Lacking tells that a secret is known to be set, but not what it is: its file or its key is missing.
func (v Value) Lacking() bool { return v.Secret && v.Text == "" && len(v.Content) == 0 }

// Equal tells whether two values have the same effect.
func (v Value) Equal(w Value) bool {
	return v.Text == w.Text && v.Secret == w.Secret && bytes.Equal(v.Content, w.Content) &&
		maps.EqualFunc(v.Included, w.Included, bytes.Equal)
}

// String is the value as it may be shown.
func (v Value) String() string {
	switch {
	case v.Lacking():
		return "(a secret that is missing)"
	case v.Secret:
		return "(a secret)"
	case len(v.Content) > 0:
		return "(a file)"
	}
	return v.Text
}

// Values are settings by their keys.
type Values map[string]Value

// Keys are sorted.
func (vs Values) Keys() []string { return slices.Sorted(maps.Keys(vs)) }

// Equal tells whether both have the same effect.
func (vs Values) Equal(others Values) bool { return maps.EqualFunc(vs, others, Value.Equal) }

// With returns a copy in which the stronger values win.
func (vs Values) With(stronger Values) Values {
	all := Values{}
	maps.Copy(all, vs)
	maps.Copy(all, stronger)
	return all
}

// Of returns the values of one family.
func (vs Values) Of(family string) Values {
	some := vs.With(nil)
	maps.DeleteFunc(some, func(key string, _ Value) bool { return Family(key) != family })
	return some
}

// Families are sorted.
func (vs Values) Families() (all []string) {
	for key := range vs {
		all = append(all, Family(key))
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// Family names the settings that are used together or not at all. A part of them could be worse than none: an issuer
// without its required claims, or backups without their key.
func Family(key string) string {
	for _, prefix := range []string{"backup-", "ingress-acme", "ingress-http", "lan-", "oidc-"} {
		if strings.HasPrefix(key, prefix) {
			return prefix
		}
	}
	return key
}

// Definition describes a setting that the site can have.
type Definition struct {
	Key, Group, Type, Default, Usage string
	// SetBy is the command that sets this in the cluster, if that is another than `rookery settings set`.
	SetBy string
}

// Use is what a start of the daemon makes of the site's settings.
type Use struct {
	// Effective are the peer's own values, and those of the site that it uses.
	Effective Values
	// Unused has the reason for each key of the site's that is left out.
	Unused map[string]string
	// Own returns the values of the peer's flags, environment and file. It reads the files that they name anew.
	Own func() Values
}

// Daemon is the program's side of the settings; all of it is required. Its functions may be called concurrently.
type Daemon struct {
	Definitions []Definition
	// Serial is that of the settings at this start, and Started what became of them.
	Serial  int64
	Started Use
	// Parse makes a value of what a user has typed, or of a file's content.
	Parse func(key, text string) (Value, error)
	// Check judges a change of the site's settings for this machine.
	Check func(ctx context.Context, was, next Values) (warnings []string, err error)
	// Plan tells what the next start would use. It fails if there could be none.
	Plan func(site Values) (Use, error)
	// Restart has the daemon stop and start again. It does not block.
	Restart func()
}
