package render

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"strings"

	"github.com/rundigitalplatform/rookery/apps/delivery/download"
)

const (
	// ownDirectory is at the top of the files. It is hidden, so the walk does not enter it.
	ownDirectory = ".rookery"
	downloads    = ownDirectory + "/downloads"
)

var notInName = regexp.MustCompile(`[^-.\w]+`)

// downloadName is a path that depends on all that says what is downloaded. The label is for people.
func downloadName(label string, request ...string) string {
	label = notInName.ReplaceAllString(label, "_")
	sum := sha256.Sum256([]byte(strings.Join(request, "\n")))
	return path.Join(downloads, fmt.Sprintf("%x-%.80s", sum[:8], label))
}

// remoteChart returns the archive of a chart in a repository.
func (u *unit) remoteChart(ctx context.Context, repository, name, version string) ([]byte, error) {
	repository = strings.TrimSuffix(repository, "/")
	what := strings.TrimSpace("the chart "+name+" "+version) + " of " + download.Shown(repository)
	if !download.Exact(version) && !strings.ContainsAny(name, ":@") {
		u.warn("%s has no exact version: each new revision takes the newest, so sites may differ", what)
	}
	file := downloadName(name+"-"+version, repository, name, version) + ".tgz"
	return u.downloaded(file, what, func(c *download.Client) ([]byte, error) {
		content, err := c.Chart(ctx, repository, name, version)
		if err == nil {
			_, err = unpack(content)
		}
		return content, err
	})
}

// remoteFile returns the path of the copy of a URL.
func (u *unit) remoteFile(ctx context.Context, address string) (string, error) {
	shown := download.Shown(address)
	file := downloadName(path.Base(shown), address)
	_, err := u.downloaded(file, shown, func(c *download.Client) ([]byte, error) { return c.File(ctx, address) })
	return file, err
}

// downloaded reads a file, after it has got it if it is missing.
func (u *unit) downloaded(file, what string, get func(*download.Client) ([]byte, error)) ([]byte, error) {
	if content, err := u.read(file); !errors.Is(err, fs.ErrNotExist) {
		return content, err
	} else if !u.Download {
		return nil, notDownloaded(what)
	}
	client, err := download.New(u.Secret)
	if err != nil {
		return nil, err
	}
	content, err := get(client)
	if err != nil {
		return nil, fmt.Errorf("download %s: %w", what, err)
	}
	if err := u.store(file, content); err != nil {
		return nil, fmt.Errorf("store %s: %w", what, err)
	}
	return u.read(file)
}

func notDownloaded(what string) error {
	return fmt.Errorf("%s is not among the files of this revision, and cannot be downloaded here: "+
		"make the bundle with this site's variables", what)
}

// store leaves no half file under the name.
func (r *renderer) store(file string, content []byte) error {
	if err := r.root.MkdirAll(downloads, 0o755); err != nil {
		return err
	}
	if err := r.root.WriteFile(file+".part", content, 0o644); err != nil {
		return err
	}
	return r.root.Rename(file+".part", file)
}
