package deploy

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"
	v1 "k8s.io/api/core/v1"
	"k8s.io/client-go/rest"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/internal/longpath"
)

// maxCompared bounds the files of one folder that are compared through the API, where each takes a request or two.
const maxCompared = 1000

// copiesBeside are the relative sources that exist here, and are not the live folders. An absolute one means a peer's.
func (p *Project) copiesBeside(model *types.Project, folders compose.Folders, claims map[string]*v1.PersistentVolumeClaim) []twin {
	host, _ := os.Hostname() // only root knows the peer's name, which is this unless it was chosen
	return filter(twinsOf(model, folders, claims), func(t twin) bool {
		here := t.hasFolder() && strings.EqualFold(cmp.Or(p.client.LocalPeer, host), t.live.Peer) &&
			(t.Path == t.live.Path || p.foldersDirectory(folders) == model.WorkingDir)
		mounted, _ := t.Point().IsMounted() // if that is not known, it is compared
		return !here && !mounted && !path.IsAbs(t.source) && exists(t.Path) && !t.isCover()
	})
}

// refuseUnsent is for an `up` that cannot have live folders. It fails beside files that the services would not get.
func (u *upgrade) refuseUnsent(ctx context.Context) error {
	const cure = "Nothing was changed. Make the edit there, or send it with `rookery compose cp`. " +
		"To ignore the files here, add --folders=remote. If this is another project, name it with -p"
	for _, t := range filter(u.copiesBeside(u.model, u.survey.Site.Folders, u.survey.Site.Claims), twin.hasFolder) {
		if name, err := u.firstUnsent(ctx, t, false); err != nil {
			return fmt.Errorf("%s, and they cannot be compared: %w.\n%s", t, err, cure)
		} else if name != "" {
			return fmt.Errorf("%s: they differ in %q.\n%s", t, name, cure)
		}
	}
	return nil
}

// refuseLostEdits is for a restart, which is how an edit takes effect under Docker.
func (p *Project) refuseLostEdits(ctx context.Context, copies []twin) error {
	for _, t := range copies {
		switch name, err := p.firstUnsent(ctx, t, true); {
		case err != nil:
			p.warn("volumes", "%s, and they cannot be compared: %v", t, err)
		case !t.hasFolder() && name != "" && t.File:
			p.warn("volumes", "%s, so the services do not get your %q: run `rookery compose up -d`", t, name)
		case !t.hasFolder() && name != "":
			p.warn("volumes", "%s, so the services do not get your %q: send it with `rookery compose cp`", t, name)
		case !t.hasFolder():
		case name == "":
			p.warn("volumes", "%s", t)
		default:
			return fmt.Errorf("%s, so the services would not get your %q. Make the edit there, or send it with "+
				"`rookery compose cp`. To go on without it, run this with -p %s and without -f", t, name, p.Name)
		}
	}
	return nil
}

// firstUnsent names a regular file of a twin whose content the volume lacks; "": there is none. With onlyEdits, one that
// is older than the claim or its file does not count.
func (p *Project) firstUnsent(ctx context.Context, t twin, onlyEdits bool) (found string, err error) {
	count := 0
	err = longpath.Walk(t.Path, func(name string, entry longpath.Entry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		} else if info, err := entry.Info(); err != nil || onlyEdits && info.ModTime().Before(t.since) {
			return err
		} else if count++; count > maxCompared {
			return fmt.Errorf("it has more than %d files", maxCompared)
		}
		below := strings.TrimPrefix(name, t.Path+"/")
		if t.File {
			below = compose.ClaimedFile
		}
		sent, err := isSent(ctx, entry.Short, onlyEdits, func() *rest.Request {
			route := p.api.CoreV1().RESTClient().Get().AbsPath("rookery", "v1").Namespace(p.Namespace).Resource("files")
			return route.Name(t.Claim).Param("path", below)
		})
		if err == nil && !sent {
			found, err = name, fs.SkipAll
		}
		return err
	})
	return found, err
}

// isSent compares a file with the one that remote asks for.
func isSent(ctx context.Context, name string, onlyEdits bool, remote func() *rest.Request) (bool, error) {
	var theirs struct {
		Kind     string
		Size     int64
		Modified time.Time
	}
	ours, unread := os.Stat(name)
	text, err := remote().Param("op", "stat").DoRaw(ctx)
	switch err := cmp.Or(unread, err, json.Unmarshal(text, &theirs)); {
	case err != nil:
		return false, err
	case onlyEdits && !ours.ModTime().After(theirs.Modified):
		return true, nil
	case theirs.Kind != "file" || theirs.Size != ours.Size():
		return false, nil
	case theirs.Modified.Equal(ours.ModTime()):
		return true, nil
	}
	a, unread := checksum(os.Open(name))
	b, err := checksum(remote().Stream(ctx))
	return bytes.Equal(a, b), cmp.Or(unread, err)
}

// checksum reads and closes what was opened.
func checksum(content io.ReadCloser, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	sum := sha256.New()
	_, err = io.Copy(sum, content)
	return sum.Sum(nil), errors.Join(err, content.Close())
}
