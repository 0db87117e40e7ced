package blobstore

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
)

const (
	maxParts = 10000 // of a file, by the protocol
	minPart  = 8 << 20
	// maxEvenPart is the largest part that is taken because of what may come. One part is in memory at a time.
	maxEvenPart = 64 << 20
	// growth: a part that is this fraction of what came before reaches S3's 5 TiB in maxParts, from maxEvenPart.
	growth = 2100
	// abortTime is how long it may take to delete the parts of an upload that failed.
	abortTime = 30 * time.Second
)

// partSize is the size of the next part of a file. The parts are all alike where that takes little memory.
// Otherwise they grow with what was sent: a large claim may have little in it.
func partSize(atMost, sent int64) int64 {
	even := atMost / maxParts
	size := max(even, minPart-1)
	if even >= maxEvenPart || sent > atMost {
		size = max(min(size, maxEvenPart-1), sent/growth)
	}
	return (size/minPart + 1) * minPart
}

// evenPartSize is the size of all parts of a file, for a server that takes no others. Only what a part fills is
// resident, so an unknown size gets room for 625 GiB.
func evenPartSize(atMost int64) int64 {
	if atMost == 0 {
		return maxEvenPart
	}
	return min((atMost/maxParts/minPart+1)*minPart, 4*maxEvenPart)
}

// needsEvenParts tells Cloudflare's R2, which refuses to complete an upload unless all parts but the last are alike.
func needsEvenParts(host string) bool { return strings.HasSuffix(host, ".r2.cloudflarestorage.com") }

// Put implements [Store].
func (s *S3) Put(ctx context.Context, name string, r io.Reader, atMost int64) error {
	if err := valid(name); err != nil {
		return err
	}
	core, object := minio.Core{Client: s.client}, s.prefix+name
	id, err := core.NewMultipartUpload(ctx, s.bucket, object, minio.PutObjectOptions{ContentType: "application/octet-stream"})
	if err != nil {
		return s.explain("write "+name, err)
	}
	parts, err := s.putParts(ctx, object, id, reader{ctx, r}, atMost)
	if err == nil {
		_, err = core.CompleteMultipartUpload(ctx, s.bucket, object, id, parts, minio.PutObjectOptions{})
	}
	if err == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTime)
	defer cancel()
	aborted := core.AbortMultipartUpload(ctx, s.bucket, object, id)
	return errors.Join(s.explain("write "+name, err), s.explain("delete the parts of "+name, aborted))
}

func (s *S3) putParts(ctx context.Context, object, id string, r reader, atMost int64) (parts []minio.CompletePart, err error) {
	var buf []byte
	for sent := int64(0); ; sent += int64(len(buf)) {
		size := partSize(atMost, sent)
		if s.evenParts {
			size = evenPartSize(atMost)
		}
		if size != int64(len(buf)) {
			buf = make([]byte, size)
		}
		n, err := io.ReadFull(r, buf)
		switch {
		case err == io.EOF && len(parts) > 0:
			return parts, nil
		case err != nil && err != io.EOF && err != io.ErrUnexpectedEOF:
			return nil, err
		case len(parts) == maxParts:
			return nil, fmt.Errorf("it has more than the %d GiB that fit one upload: save fewer volumes in one file", sent>>30)
		}
		sum := md5.Sum(buf[:n]) // Object Lock demands a checksum, and this is the one that all servers take
		part, err := minio.Core{Client: s.client}.PutObjectPart(ctx, s.bucket, object, id, len(parts)+1,
			bytes.NewReader(buf[:n]), int64(n), minio.PutObjectPartOptions{Md5Base64: base64.StdEncoding.EncodeToString(sum[:])})
		if err != nil {
			return nil, err
		}
		if parts = append(parts, minio.CompletePart{PartNumber: len(parts) + 1, ETag: part.ETag}); n < len(buf) {
			return parts, nil
		}
	}
}
