package download

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/Masterminds/semver/v3"
	"go.yaml.in/yaml/v3"
)

// Chart returns the archive of a chart. The repository is https://… or oci://…. The version is exact, a range, or
// empty for the newest.
func (c *Client) Chart(ctx context.Context, repository, name, version string) ([]byte, error) {
	if registry, is := strings.CutPrefix(repository, "oci://"); is {
		return c.registryChart(ctx, strings.TrimSuffix(registry, "/")+"/"+name, version)
	}
	base, err := url.Parse(repository)
	if err != nil || base.Host == "" {
		return nil, errors.New("the repository is not a URL: write https://… or oci://…")
	}
	indexURL := base.JoinPath("index.yaml")
	index, err := c.get(ctx, indexURL.String(), maxIndex)
	if err != nil {
		return nil, err
	}
	chosen, err := findEntry(index, name, version)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", Shown(indexURL.String()), err)
	}
	address, err := indexURL.Parse(chosen.URLs[0])
	if err != nil {
		return nil, fmt.Errorf("the repository's index: %w", err)
	}
	if address.Scheme == "oci" {
		return c.registryChart(ctx, address.Host+address.Path, chosen.Version)
	}
	archive, err := c.File(ctx, address.String())
	want := strings.TrimPrefix(chosen.Digest, "sha256:")
	if err == nil && want != "" && want != fmt.Sprintf("%x", sha256.Sum256(archive)) {
		return nil, fmt.Errorf("%s does not have the digest that the repository's index gives", Shown(address.String()))
	}
	return archive, err
}

// entry is one version of a chart in an index.
type entry struct {
	Version, Digest string
	URLs            []string
}

func findEntry(index []byte, name, version string) (entry, error) {
	var parsed struct{ Entries map[string][]entry }
	if yaml.Unmarshal(section(index, name), &parsed) != nil || parsed.Entries[name] == nil {
		if yaml.Unmarshal(index, &parsed) != nil || parsed.Entries == nil {
			return entry{}, errors.New("it is not the index of a Helm repository")
		}
	}
	entries := slices.DeleteFunc(parsed.Entries[name], func(e entry) bool { return len(e.URLs) == 0 })
	if len(entries) == 0 {
		return entry{}, fmt.Errorf("it has no chart %q", name)
	}
	versions := make([]string, len(entries))
	for i, e := range entries {
		versions[i] = e.Version
	}
	chosen, err := choose(versions, version)
	if err != nil {
		return entry{}, err
	}
	return entries[slices.Index(versions, chosen)], nil
}

// section cuts an index that Helm has written down to one chart, since parsing takes twenty times a text's size.
func section(index []byte, name string) []byte {
	start := "\n  " + name + ":\n"
	_, rest, _ := bytes.Cut(index, []byte(start))
	kept := []byte("entries:" + start)
	for line := range bytes.Lines(rest) {
		if len(line) > 1 && !bytes.HasPrefix(line, []byte("   ")) && !bytes.HasPrefix(line, []byte("  - ")) {
			break
		}
		kept = append(kept, line...)
	}
	return kept
}

// choose returns the version that is wanted, or the newest in that range.
func choose(versions []string, wanted string) (string, error) {
	if slices.Contains(versions, wanted) {
		return wanted, nil
	} else if wanted == "" {
		wanted = "*"
	}
	constraint, err := semver.NewConstraint(wanted)
	if err != nil {
		return "", fmt.Errorf("%q is neither a version nor a range of versions", wanted)
	}
	var known []*semver.Version
	for _, text := range versions {
		if version, err := semver.NewVersion(text); err == nil {
			known = append(known, version)
		}
	}
	if len(known) == 0 {
		return "", errors.New("the chart has no versions")
	}
	slices.SortStableFunc(known, func(a, b *semver.Version) int { return b.Compare(a) })
	if i := slices.IndexFunc(known, constraint.Check); i >= 0 {
		return known[i].Original(), nil
	}
	return "", fmt.Errorf("the chart has no version %s; its newest is %s", wanted, known[0].Original())
}

// Exact tells a version from a range.
func Exact(version string) bool {
	_, err := semver.StrictNewVersion(strings.TrimPrefix(version, "v"))
	return err == nil
}
