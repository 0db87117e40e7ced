package adopt

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	apitypes "k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/compose"
	"github.com/rundigitalplatform/rookery/volume/transfer"
)

// stream is a directory as a stopped container sees it. Only so do the files of a rootless engine have their owners.
type stream struct {
	container, path string
	// nested are the other mounts below it, relative to it.
	nested []string
}

// streamOf returns the first mount that matches and shows all of its source.
func (o *Original) streamOf(matches func(mount) bool) (stream, bool) {
	for _, c := range o.containers {
		partial := func(m mount) bool {
			return slices.ContainsFunc(o.model.Services[c.Labels[serviceLabel]].Volumes, func(v types.ServiceVolumeConfig) bool {
				return path.Clean(v.Target) == path.Clean(m.Destination) && v.Volume != nil && v.Volume.Subpath != ""
			})
		}
		i := slices.IndexFunc(c.Mounts, func(m mount) bool { return matches(m) && !partial(m) })
		if i < 0 {
			continue
		}
		s := stream{container: c.ID, path: path.Clean(c.Mounts[i].Destination)}
		for _, m := range c.Mounts {
			if below, is := strings.CutPrefix(path.Clean(m.Destination), s.path+"/"); is {
				s.nested = append(s.nested, below)
			}
		}
		return s, true
	}
	return stream{}, false
}

// BeforeStart fills the claims whose files come through a container; package fill has the others. The claims must exist.
// It checks once more that the original is stopped, since pulling may have taken long.
func (a *Adoption) BeforeStart(ctx context.Context, _ *compose.Plan) error {
	if err := a.checkStopped(ctx); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(a.streams)) {
		if err := a.copyStream(ctx, name, a.streams[name]); err != nil {
			return fmt.Errorf("copy %s into claim %s: %w. No service has got a part of it: adopt again", a.streams[name].path, name, err)
		}
	}
	return nil
}

func (a *Adoption) copyStream(ctx context.Context, name string, s stream) error {
	claims := a.filler.API.CoreV1().PersistentVolumeClaims(a.namespace)
	claim, err := claims.Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return err
	}
	if waits, err := awaits(ctx, a.filler, claim); err != nil || !waits {
		return err
	}
	patch := fmt.Appendf(nil, `{"metadata":{"annotations":{%q:"adopted"}}}`, compose.FilledAnnotation)
	if _, err := claims.Patch(ctx, name, apitypes.MergePatchType, patch, metav1.PatchOptions{}); err != nil {
		return err
	}
	if a.filler.Tell != nil {
		a.filler.Tell(fmt.Sprintf("Copying %s of the old container into the volume %s", s.path, name))
	}
	files, err := a.engine.open(ctx, "/containers/"+s.container+"/archive", url.Values{"path": {s.path}})
	if err != nil {
		return err
	}
	archive := rewritten(files, s.reroot)
	defer archive.Close()
	_, err = transfer.Transfer{API: a.filler.API, Peers: a.filler.Peers}.Import(ctx, archive, a.namespace, name, "")
	return err
}

// reroot takes the directory's own name out of an entry, and drops what is in nested mounts.
func (s stream) reroot(header *tar.Header, content io.Reader) (io.Reader, error) {
	inside := func(name string) string {
		_, rest, _ := strings.Cut(strings.Trim(path.Clean(name), "/"), "/")
		return rest
	}
	name := inside(header.Name)
	for _, nested := range s.nested {
		if strings.HasPrefix(name, nested+"/") || name == nested && header.Typeflag != tar.TypeDir {
			return nil, nil
		}
	}
	if header.Name, header.Format = "./"+name, tar.FormatPAX; header.Typeflag == tar.TypeLink {
		header.Linkname = "./" + inside(header.Linkname)
	}
	return content, nil
}

// rewritten is a tar archive with each entry changed by edit, which returns its content, or nil to drop it. After an
// error it lacks its end. Closing it closes the source.
func rewritten(source io.ReadCloser, edit func(*tar.Header, io.Reader) (io.Reader, error)) io.ReadCloser {
	r, w := io.Pipe()
	go func() { w.CloseWithError(rewrite(w, source, edit)) }()
	return struct {
		io.Reader
		io.Closer
	}{r, closers{r, source}}
}

type closers [2]io.Closer

func (c closers) Close() error { return errors.Join(c[0].Close(), c[1].Close()) }

func rewrite(to io.Writer, from io.Reader, edit func(*tar.Header, io.Reader) (io.Reader, error)) error {
	source := &endWatcher{Reader: from}
	in, out := tar.NewReader(source), tar.NewWriter(to)
	for {
		header, err := in.Next()
		if errors.Is(err, io.EOF) && source.short {
			return fmt.Errorf("read the engine's archive: %w", io.ErrUnexpectedEOF)
		}
		if errors.Is(err, io.EOF) {
			return out.Close()
		}
		if err != nil {
			return fmt.Errorf("read the engine's archive: %w", err)
		}
		content, err := edit(header, in)
		if err == nil && content != nil {
			if err = out.WriteHeader(header); err == nil {
				_, err = io.Copy(out, content)
			}
		}
		if err != nil {
			return err
		}
	}
}

// endWatcher tells an archive that stops between two entries, as when the engine fails there, from a whole one.
// archive/tar reports both as the end.
type endWatcher struct {
	io.Reader
	short bool // a read has found nothing
}

func (w *endWatcher) Read(p []byte) (int, error) {
	n, err := w.Reader.Read(p)
	w.short = w.short || n == 0 && len(p) > 0 && errors.Is(err, io.EOF)
	return n, err
}
