package render

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"path"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/apps/delivery/download"
	"github.com/rundigitalplatform/rookery/apps/delivery/fetch"
)

// remoteBase is a directory in a Git repository, as a kustomization names it.
type remoteBase struct{ repository, dir, ref string }

// parseRemote tells a base from a file, for which it returns nil.
func parseRemote(entry string) (*remoteBase, error) {
	if entry = strings.TrimPrefix(entry, "git::"); strings.HasPrefix(entry, "github.com/") {
		entry = "https://" + entry
	}
	address, err := url.Parse(entry)
	if err != nil || address.Scheme != "https" {
		return nil, errors.New("only HTTPS is used: write https://…, or put it among the files")
	}
	query := address.Query()
	base := &remoteBase{ref: cmp.Or(query.Get("ref"), query.Get("version"))}
	repository, dir, marked := strings.Cut(address.Path, "//")
	if before, after, found := strings.Cut(address.Path+"/", ".git/"); !marked && found {
		repository, dir, marked = before+".git", after, true
	}
	if !marked {
		segments := strings.SplitN(address.Path, "/", 4)
		if hasManifestName(address.Path) || len(segments) < 3 || base.ref == "" && address.Host != "github.com" {
			return nil, nil
		}
		repository, dir = strings.Join(segments[:3], "/"), strings.Join(segments[3:], "")
	}
	if base.dir = path.Join(".", dir); !filepath.IsLocal(base.dir) {
		return nil, errors.New("its path leads out of the repository")
	}
	base.repository = "https://" + address.Host + repository
	return base, nil
}

// remoteResource returns the path of the copy of a kustomization's remote file or base.
func (u *unit) remoteResource(ctx context.Context, entry string) (string, error) {
	shown := download.Shown(entry)
	base, err := parseRemote(entry)
	if err != nil {
		return "", fmt.Errorf("%s: %w", shown, err)
	} else if base == nil {
		return u.remoteFile(ctx, entry)
	}
	if base.ref == "" {
		u.warn("%s has no ?ref=: each new revision takes the newest commit, so sites may differ", shown)
	}
	clone := downloadName(path.Base(base.repository), base.repository, base.ref)
	switch {
	case u.has(clone):
	case !u.Download:
		return "", notDownloaded(shown)
	default:
		if err := u.clone(ctx, base, clone); err != nil {
			return "", fmt.Errorf("download %s: %w", shown, err)
		}
	}
	return path.Join(clone, base.dir), nil
}

var commitHash = regexp.MustCompile(`^[0-9a-f]{40}$`)

// clone gets a repository's files. It is given no login, since the files choose the server.
func (r *renderer) clone(ctx context.Context, base *remoteBase, into string) error {
	git := &delivery.Git{URL: base.repository}
	request := fetch.Request{
		Origin: delivery.Origin{Git: git}, Path: base.dir,
		Secret: map[string][]byte{delivery.SecretCA: r.Secret[delivery.SecretCA]},
	}
	if commitHash.MatchString(base.ref) {
		git.Commit = base.ref
	} else if git.Tag = base.ref; base.ref != "" {
		if _, noTag := fetch.Latest(ctx, request); noTag != nil {
			git.Tag, git.Branch = "", base.ref
		}
	}
	part := into + ".part"
	if err := cmp.Or(r.root.MkdirAll(downloads, 0o755), r.root.RemoveAll(part)); err != nil {
		return err
	}
	if _, err := fetch.Files(ctx, request, r.absolute(part)); err != nil {
		return err
	}
	return r.root.Rename(part, into)
}
