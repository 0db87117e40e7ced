package podman

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/containers/image/v5/docker"
	"github.com/containers/image/v5/manifest"
	"github.com/containers/image/v5/types"

	"github.com/rundigitalplatform/rookery/runtime"
)

// Podman's API tells why a pull failed as text only, and containers/image keeps the status of an answer in types that
// it does not export. So the text is read here, and nowhere else.
const (
	refusedText = `unauthorized|authentication required|denied|forbidden|invalid username/password|is blocked|` +
		`(status|statuscode|registry):? 40[134]\b|http 40[134]\b|manifest unknown|name unknown|not found`
	unreachableText = `dial (tcp|udp)|connection re(fused|set)|no route to host|network is unreachable|no such host|server misbehaving|` +
		`timeout|timed out|deadline exceeded|context canceled|\beof\b|x509: |too ?many ?requests|` +
		`(status|statuscode|registry|blob):? (5\d\d|429)\b|http (5\d\d|429)\b`
)

// isUnreachable says whether the text of a failure means that the registry of name gave no answer, or one that says
// nothing of the image. A refusal anywhere in it counts more.
func isUnreachable(name, text string) bool {
	text = strings.ToLower(text)
	// An image may be called anything, "timeout" too.
	text = regexp.MustCompile(`"https?://[^"]*"|reading (manifest|digest) \S+ in`).ReplaceAllString(text, "")
	text = regexp.MustCompile(`\S*`+regexp.QuoteMeta(repositoryOf(name))+`\S*`).ReplaceAllString(text, "")
	return !regexp.MustCompile(refusedText).MatchString(text) && regexp.MustCompile(unreachableText).MatchString(text)
}

// repositoryOf is a full name without its tag and digest.
func repositoryOf(name string) string {
	name, _, _ = strings.Cut(name, "@")
	if i := strings.LastIndexByte(name, ':'); i > strings.LastIndexByte(name, '/') {
		name = name[:i]
	}
	return strings.ToLower(name)
}

// unreachableError is [runtime.ErrUnreachable] in the words of its cause.
type unreachableError struct{ error }

func (e unreachableError) Unwrap() []error { return []error{e.error, runtime.ErrUnreachable} }

// failures are those of the names that a reference may stand for.
type failures struct {
	errs        []error
	unreachable []bool
}

func (f *failures) add(name string, err error) {
	f.errs = append(f.errs, err)
	f.unreachable = append(f.unreachable, !errors.Is(err, runtime.ErrUnavailable) && isUnreachable(name, err.Error()))
}

// join is [runtime.ErrUnreachable] if none of the registries has answered.
func (f *failures) join() error {
	err := errors.Join(f.errs...)
	if err == nil || slices.Contains(f.unreachable, false) {
		return err
	}
	return unreachableError{err}
}

// HasPlatform asks a registry whether name, a full one by digest, is an index with an image for this machine.
func (r *Runtime) HasPlatform(ctx context.Context, name string, auth *runtime.RegistryAuth) (bool, error) {
	sys := r.system(auth)
	data, kind, err := readManifest(ctx, sys, name)
	if err != nil {
		var failed failures
		failed.add(name, err)
		return false, failed.join()
	}
	if !manifest.MIMETypeIsMultiImage(kind) {
		return false, nil
	}
	index, err := manifest.ListFromBlob(data, kind)
	if err != nil {
		return false, fmt.Errorf("read the index %s: %w", name, err)
	}
	_, none := index.ChooseInstance(sys)
	return none == nil, nil
}

func readManifest(ctx context.Context, sys *types.SystemContext, name string) (data []byte, kind string, err error) {
	ref, err := docker.ParseReference("//" + name)
	if err != nil {
		return nil, "", err
	}
	source, err := ref.NewImageSource(ctx, sys)
	if err != nil {
		return nil, "", err
	}
	defer source.Close()
	return source.GetManifest(ctx, nil)
}
