package download

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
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
	index, err := c.get(ctx, indexURL.String(), maxIndex, nil)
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
	// Some servers label a .tgz with Content-Encoding: gzip. Without this header, net/http would decompress it.
	archive, err := c.get(ctx, address.String(), maxFile, http.Header{"Accept-Encoding": {"identity"}})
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
	// The whole of it as YAML comes last, since that takes twenty times its size in memory.
	read := json.Unmarshal(index, &parsed) == nil || yaml.Unmarshal(section(index, name), &parsed) == nil ||
		yaml.Unmarshal(index, &parsed) == nil
	if !read || parsed.Entries == nil {
		return entry{}, errors.New("it is not the index of a Helm repository")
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

var firstChart = regexp.MustCompile(`(?m)^entries:\s*\n( +)["'\w]`)

// section cuts an index in YAML's block style down to the versions of one chart, and the names of the others.
func section(index []byte, name string) []byte {
	at := firstChart.FindSubmatchIndex(index)
	if at == nil {
		return index
	}
	kept, indent, wanted := []byte("entries:\n"), at[3]-at[2], false
	for line := range bytes.Lines(index[at[2]:]) {
		text := bytes.TrimLeft(line, " \r\n")
		switch depth := len(line) - len(text); {
		case len(text) == 0 || text[0] == '#':
		case depth < indent:
			return kept
		case depth == indent && text[0] != '-':
			key, _, _ := bytes.Cut(line, []byte(":"))
			if wanted = string(bytes.Trim(key, ` "'`)) == name; !wanted {
				kept = fmt.Appendf(kept, "%s:\n", key)
			}
		}
		if wanted {
			kept = append(kept, line...)
		}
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
