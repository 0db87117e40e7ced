package fill

import (
	"context"
	"crypto/pbkdf2"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path"
	"strings"

	v1 "k8s.io/api/core/v1"
	"k8s.io/client-go/rest"

	"github.com/rundigitalplatform/rookery/api/compose"
)

// version is the [compose.FilledAnnotation] of a file that follows edits: what was last sent to its volume.
type version struct {
	hash string
	mode fs.FileMode
}

const versionFormat = compose.FollowingPrefix + "%s-%o"

func (v version) String() string { return fmt.Sprintf(versionFormat, v.hash, uint32(v.mode)) }

// sentVersion reports false for a claim that was filled once, and follows nothing.
func sentVersion(claim *v1.PersistentVolumeClaim) (v version, ok bool) {
	words := strings.ReplaceAll(claim.Annotations[compose.FilledAnnotation], "-", " ")
	_, err := fmt.Sscanf(words, strings.ReplaceAll(versionFormat, "-", " "), &v.hash, &v.mode)
	return v, err == nil
}

// hashContent is slow and salted, because the file may hold a password, and viewers can read the claim.
func hashContent(claim *v1.PersistentVolumeClaim, content []byte) string {
	const rounds = 10_000
	salt := []byte("compose.rookery.io/" + claim.Namespace + "/" + claim.Name)
	sum, _ := pbkdf2.Key(sha256.New, string(content), salt, rounds, 16) // it fails only for a short salt or key
	return fmt.Sprintf("%x", sum)
}

// readSource returns a single file and its version.
func (f Filler) readSource(fill compose.Fill, claim *v1.PersistentVolumeClaim) ([]byte, version, error) {
	files, name := f.Files, path.Join(".", fill.Source)
	if files == nil {
		files = os.DirFS("/")
	}
	info, err := fs.Stat(files, name)
	if err != nil {
		return nil, version{}, err
	}
	content, err := fs.ReadFile(files, name)
	return content, version{hashContent(claim, content), info.Mode().Perm()}, err
}

// compare finds out whether the source was edited since it was sent, and sets fill.Edit if the volume is to get that.
// It refuses an edit that would replace what a service has written.
func (f Filler) compare(ctx context.Context, fill *compose.Fill, claim *v1.PersistentVolumeClaim,
	sent version) compose.Finding {
	content, ours, err := f.readSource(*fill, claim)
	if err != nil {
		return refusal("%s cannot be read: %v", fill.Source, err)
	}
	if ours.hash != sent.hash {
		theirs, etag, err := f.download(ctx, claim)
		if err != nil {
			return refusal("%s was edited, and cannot be compared with its volume: %v", fill.Source, err)
		}
		if hash := hashContent(claim, theirs); hash != sent.hash && hash != ours.hash {
			return refusal("%s was edited here, and a service has changed it too. Get the service's version with "+
				"`rookery volumes export %s/%s - | tar xO`, and merge it into yours. Then, or to discard it: "+
				"`rookery -n %[2]s annotate --overwrite pvc %s %s=%s`",
				fill.Source, claim.Namespace, claim.Name, compose.FilledAnnotation, version{hash, sent.mode})
		}
		fill.Edit = &compose.FileEdit{Content: content, ETag: etag}
	}
	if ours.mode&0o111 != sent.mode&0o111 && !f.Unpacked {
		return compose.Finding{Severity: compose.Warning, Message: fmt.Sprintf(
			"%s has another mode than when it was copied, and only its content follows. To copy it again: %s",
			fill.Source, again(claim))}
	}
	return compose.Finding{}
}

// onFile makes a request about the only file of a claim.
func (f Filler) onFile(method string, claim *v1.PersistentVolumeClaim) *rest.Request {
	route := f.API.CoreV1().RESTClient().Verb(method).AbsPath("rookery", "v1").Namespace(claim.Namespace)
	return route.Resource("files").Name(claim.Name).Param("path", compose.ClaimedFile)
}

func (f Filler) download(ctx context.Context, claim *v1.PersistentVolumeClaim) (content []byte, etag string, _ error) {
	var stat struct{ ETag string }
	text, err := f.onFile("GET", claim).Param("op", "stat").DoRaw(ctx)
	if err != nil {
		return nil, "", err
	}
	if err := json.Unmarshal(text, &stat); err != nil {
		return nil, "", err
	}
	content, err = f.onFile("GET", claim).SetHeader("If-Match", stat.ETag).DoRaw(ctx)
	return content, stat.ETag, err
}

// sendEdit overwrites the claim's file with the edit. It fails if a service has changed the file since [Filler.compare].
func (f Filler) sendEdit(ctx context.Context, claim *v1.PersistentVolumeClaim, edit *compose.FileEdit) error {
	if _, err := f.onFile("PUT", claim).SetHeader("If-Match", edit.ETag).Body(edit.Content).DoRaw(ctx); err != nil {
		return err
	}
	sent, _ := sentVersion(claim)
	return f.record(ctx, claim, version{hashContent(claim, edit.Content), sent.mode}.String())
}
