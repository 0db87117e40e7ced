package transfer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/internal/blobstore"
	"github.com/rundigitalplatform/rookery/volume/damage"
	"github.com/rundigitalplatform/rookery/volume/operation/claims"
)

// suffix ends the name of an archive that is stored.
const suffix = ".tar.zst"

// Export is the files of a claim's volume on their way out of the cluster.
type Export struct {
	// Files is a plain tar archive, which the caller closes.
	Files io.ReadCloser
	// Volume is the name of the PersistentVolume.
	Volume string

	namespace, claim string
	atMost           int64
}

// Export begins to read the files of a claim's volume.
func (t Transfer) Export(ctx context.Context, namespace, claim string) (*Export, error) {
	pv, err := claims.Volume(ctx, t.API, namespace, claim)
	if err != nil {
		return nil, err
	}
	files, err := t.Peers.ReadVolume(ctx, pv.Name)
	if err != nil {
		return nil, err
	}
	// What is in a volume may not be compressible, and a local one may have more than its claim says.
	atMost := 2 * pv.Spec.Capacity.Storage().Value() // without a size limit it is a guess, and the parts of an upload grow
	return &Export{Files: files, Volume: pv.Name, namespace: namespace, claim: claim, atMost: atMost}, nil
}

// Store compresses the files into a target, and returns the address of the store and the file's name in it. The target
// is a directory or a bucket, where the name has the claim and the time, or a file whose name ends in .tar.zst. That is
// replaced only if overwrite is set. An archive that lacks damaged files is stored, and that is an error.
func (e *Export) Store(ctx context.Context, target string, overwrite bool) (address, name string, err error) {
	if address, name, err = exportTarget(target); err != nil {
		return "", "", err
	}
	store, err := blobstore.Open(address)
	if err != nil {
		return "", "", err
	}
	replace := overwrite && name != ""
	if name == "" {
		name, err = blobstore.FreeName(ctx, store, func() (string, error) {
			return fmt.Sprintf("%s-%s-%s%s", e.namespace, e.claim, time.Now().UTC().Format("20060102-150405"), suffix), nil
		})
	} else if !replace {
		if _, err = blobstore.Has(ctx, store, name); errors.Is(err, fs.ErrPermission) {
			err = fmt.Errorf("%w\nit is not known whether %s exists: --overwrite writes it in any case", err, name)
		}
	}
	if err != nil {
		return "", "", err
	}
	compressed, in := io.Pipe()
	files := &partial{Reader: e.Files}
	go func() { in.CloseWithError(compress(in, files)) }()
	defer compressed.Close()
	if replace {
		err = store.Put(ctx, name, compressed, e.atMost)
	} else if err = blobstore.PutNew(ctx, store, name, compressed, e.atMost); errors.Is(err, fs.ErrExist) {
		err = fmt.Errorf("there is a file %s in %s already: choose another name, or replace it with --overwrite",
			name, address)
	}
	if err == nil && files.leftOut != nil {
		err = fmt.Errorf("%s is in %s, but %w", name, address, files.leftOut)
	}
	return address, name, err
}

// partial lets an archive end that lacks only damaged files.
type partial struct {
	io.Reader
	leftOut *damage.LeftOut
}

func (p *partial) Read(b []byte) (int, error) {
	n, err := p.Reader.Read(b)
	if errors.As(err, &p.leftOut) {
		err = io.EOF
	}
	return n, err
}

// exportTarget splits a target into a store and the name of a file; "": the target is a directory or a prefix.
func exportTarget(target string) (address, name string, err error) {
	path, _, _ := strings.Cut(target, "?")
	if strings.HasSuffix(path, suffix) {
		address, name = blobstore.Split(target)
		return address, name, nil
	}
	info, err := os.Stat(target)
	file := regexp.MustCompile(`\.(tar(\.\w+)?|t[gx]z|t?zst|gz|zip)$`).MatchString(target)
	if !strings.Contains(target, "://") && (err == nil && !info.IsDir() || err != nil && file) {
		return "", "", fmt.Errorf("%s is not a directory, and the name of an archive has to end in %s; "+
			"for a plain tar file, export to - and redirect the output", target, suffix)
	}
	return target, "", nil
}
