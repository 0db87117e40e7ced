// Package transfer takes the files of a volume out of the cluster and into it, as tar archives: it exports them to a
// directory or a bucket, imports an archive into a new volume, and fills a volume that awaits the files of a backup.
// The peer that has the volume packs and unpacks them (volume/files/archive). `rookery volumes export`, `rookery volumes
// import` and `rookery backup restore` call it.
package transfer

import (
	"context"
	"io"

	"k8s.io/client-go/kubernetes"
)

// Peers reach the files of a PersistentVolume, whichever peer has them.
type Peers interface {
	// ReadVolume returns a tar archive, which the caller closes.
	ReadVolume(ctx context.Context, volume string) (io.ReadCloser, error)
	// FillVolume unpacks a tar archive into an empty volume that no pod uses.
	FillVolume(ctx context.Context, volume string, archive io.Reader) error
	// Self is the name of the peer that answers.
	Self(ctx context.Context) (string, error)
}

// Transfer carries files between volumes and archives. All fields are required.
type Transfer struct {
	API   kubernetes.Interface
	Peers Peers
}
