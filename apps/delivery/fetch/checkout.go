package fetch

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/filemode"
	"github.com/go-git/go-git/v5/plumbing/object"
	"github.com/go-git/go-git/v5/plumbing/storer"

	"github.com/rundigitalplatform/rookery/api/delivery"
	"github.com/rundigitalplatform/rookery/internal/printable"
)

// errObject is that a Git object is missing or damaged. If it came from the cache, a new download helps.
var errObject = errors.New("a Git object cannot be read")

// lfsPointer begins the file that stands for one in Git LFS.
const lfsPointer = "version https://git-lfs.github.com/spec/"

// checkOut verifies a target, and only then writes its files.
func checkOut(
	ctx context.Context, objects storer.EncodedObjectStorer, t target, keys keyring, into *tree,
) (delivery.Version, error) {
	version := delivery.Version{ID: t.commit.String(), Name: t.commit.String()[:7]}
	if t.label != "" {
		version.Name = t.label + "@" + version.Name
	}
	commit, err := object.GetCommit(objects, t.commit)
	if err != nil {
		return version, fmt.Errorf("%w: commit %s: %w", errObject, version.Name, err)
	}
	subject, _, _ := strings.Cut(commit.Message, "\n")
	version.Message = printable.Short(subject, 120)
	if len(keys) > 0 {
		if version.Signer, err = signerOf(objects, t, commit, keys); err != nil {
			return version, fmt.Errorf("%s is %w", version.Name, err)
		}
	}
	return version, writeTree(ctx, objects, commit.TreeHash, "", into)
}

// signerOf describes the key that has signed the annotated tag, or else the commit.
func signerOf(objects storer.EncodedObjectStorer, t target, commit *object.Commit, keys keyring) (string, error) {
	signer, err := keys.verifyObject(commit.PGPSignature, commit.EncodeWithoutSignature)
	if t.object == t.commit {
		return signer, err
	}
	tag, unread := object.GetTag(objects, t.object)
	if unread != nil {
		return "", fmt.Errorf("not verified: %w: %w", errObject, unread)
	}
	tagger, refusal := keys.verifyObject(tag.PGPSignature, tag.EncodeWithoutSignature)
	switch {
	case refusal == nil && tag.Name == t.label && tag.Target == t.commit:
		return tagger, nil
	case err == nil, tag.PGPSignature == "":
		return signer, err
	case refusal == nil: // whoever may push can give an old signed tag any name
		return "", fmt.Errorf("%w: the signature is of the tag %q at %.7s: sign this one with `git tag -f -s`",
			ErrSignature, tag.Name, tag.Target)
	}
	return "", refusal
}

func writeTree(ctx context.Context, objects storer.EncodedObjectStorer, hash plumbing.Hash, prefix string, into *tree) error {
	dir, err := object.GetTree(objects, hash)
	if err != nil {
		return fmt.Errorf("%w: directory %q: %w", errObject, prefix, err)
	}
	for _, e := range dir.Entries {
		if err := ctx.Err(); err != nil {
			return err
		}
		switch name := prefix + e.Name; e.Mode {
		case filemode.Dir:
			if err = into.dir(name); err == nil {
				err = writeTree(ctx, objects, e.Hash, name+"/", into)
			}
		case filemode.Submodule:
			err = into.omit(name, "a submodule, which is not fetched: commit its files, follow it as a source of its own")
		default:
			err = writeBlob(objects, e, name, into)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func writeBlob(objects storer.EncodedObjectStorer, e object.TreeEntry, name string, into *tree) error {
	var r io.ReadCloser
	blob, err := object.GetBlob(objects, e.Hash)
	if err == nil {
		r, err = blob.Reader()
	}
	if err != nil {
		return fmt.Errorf("%w: file %q: %w", errObject, name, err)
	}
	defer r.Close()
	sum := plumbing.NewHasher(plumbing.BlobObject, blob.Size)
	content := bufio.NewReader(io.TeeReader(objectReader{r}, sum))
	head, err := content.Peek(maxName + 1)
	switch {
	case err != nil && err != io.EOF:
		return err
	case e.Mode == filemode.Symlink:
		return into.link(name, string(head))
	case blob.Size <= maxName && bytes.HasPrefix(head, []byte(lfsPointer)):
		return into.omit(name, "in Git LFS, which is not fetched: commit the file itself")
	}
	if err := into.file(name, e.Mode == filemode.Executable, content); err != nil {
		return err
	}
	if sum.Sum() != e.Hash {
		return fmt.Errorf("%w: file %q has changed on the disk", errObject, name)
	}
	return nil
}

// objectReader tells the errors of reading an object from those of writing its file.
type objectReader struct{ io.Reader }

func (r objectReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	if err != nil && err != io.EOF {
		err = fmt.Errorf("%w: %w", errObject, err)
	}
	return n, err
}
