package adopt

import (
	"archive/tar"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"

	"github.com/rundigitalplatform/rookery/apps/compose/images"
)

// Images returns, by service, the images that the original ran: its data may not suit what their tags stand for today.
// There are none once an adoption has finished, since the project may have been updated after it.
func (a *Adoption) Images(ctx context.Context) (map[string]images.Original, error) {
	if finished, err := a.finished(ctx); err != nil || finished || a.engine == nil {
		return nil, err
	}
	all := map[string]images.Original{}
	for _, service := range a.model.ServiceNames() {
		for _, name := range a.imageNames(service) {
			found, err := a.engine.image(ctx, name)
			if errors.Is(err, errNotFound) {
				continue
			}
			if err != nil {
				return nil, err
			}
			all[service] = images.Original{ID: found.ID, Digests: found.RepoDigests, Open: a.export(found.ID)}
			break
		}
	}
	return all, nil
}

// finished tells whether there are adopted claims, and all have their files.
func (a *Adoption) finished(ctx context.Context) (some bool, _ error) {
	for _, claim := range a.claims {
		if !adopted(claim) {
			continue
		}
		if waits, err := a.filler.Awaits(ctx, claim); err != nil || waits {
			return false, err
		}
		some = true
	}
	return some, nil
}

// imageNames are those under which the engine may have a service's image, the most exact first.
func (o *Original) imageNames(service string) (names []string) {
	if c := o.containerOf(service, 1); c != nil {
		names = append(names, strings.TrimPrefix(c.ImageID, "sha256:"))
	}
	if name := o.model.Services[service].Image; name != "" {
		return append(names, name)
	}
	// As Docker Compose names a build, and as podman-compose and Compose 1 do.
	return append(names, strings.ToLower(o.model.Name+"-"+service), strings.ToLower(o.model.Name+"_"+service))
}

// export is [images.Original.Open].
func (o *Original) export(id string) func(context.Context, string) (io.ReadCloser, error) {
	return func(ctx context.Context, name string) (io.ReadCloser, error) {
		archive, err := o.engine.open(ctx, "/images/"+strings.TrimPrefix(id, "sha256:")+"/get", nil)
		if err != nil {
			return nil, err
		}
		r, w := io.Pipe()
		go func() {
			defer archive.Close()
			w.CloseWithError(rename(tar.NewWriter(w), tar.NewReader(archive), name))
		}()
		return r, nil
	}
}

// rename copies a docker archive so that its image has only this name: loading it must take no tag from the images of
// other projects. Docker 25 writes an OCI layout beside it, which Podman would prefer.
func rename(out *tar.Writer, in *tar.Reader, name string) error {
	for {
		header, err := in.Next()
		if errors.Is(err, io.EOF) {
			return out.Close()
		}
		if err != nil {
			return fmt.Errorf("read the engine's archive: %w", err)
		}
		switch path.Clean(header.Name) {
		case "index.json", "oci-layout", "repositories":
		case "manifest.json":
			err = writeManifest(out, header, in, name)
		default:
			if err = out.WriteHeader(header); err == nil {
				_, err = io.Copy(out, in)
			}
		}
		if err != nil {
			return err
		}
	}
}

// maxManifest is in bytes.
const maxManifest = 4 << 20

func writeManifest(out *tar.Writer, header *tar.Header, old io.Reader, name string) error {
	var entries []map[string]any
	if err := json.NewDecoder(io.LimitReader(old, maxManifest)).Decode(&entries); err != nil {
		return fmt.Errorf("read manifest.json of the engine's archive: %w", err)
	}
	if len(entries) == 0 || entries[0] == nil {
		return errors.New("the engine's archive has no image")
	}
	entries[0]["RepoTags"] = []string{name}
	text, err := json.Marshal(entries[:1])
	if err != nil {
		return err
	}
	header.Size = int64(len(text))
	if err := out.WriteHeader(header); err != nil {
		return err
	}
	_, err = out.Write(text)
	return err
}
