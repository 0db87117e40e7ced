package fill

import (
	"archive/tar"
	"context"
	"errors"
	"io"

	"github.com/rundigitalplatform/rookery/api/compose"
)

// packOwned is [pack] with the owners that the fill asks for.
func packOwned(ctx context.Context, w io.Writer, fill compose.Fill) error {
	if fill.Owners == nil {
		return pack(ctx, w, fill.Source)
	}
	files, in := io.Pipe()
	packed := make(chan struct{})
	go func() {
		defer close(packed)
		in.CloseWithError(pack(ctx, in, fill.Source))
	}()
	err := changeOwners(tar.NewWriter(w), tar.NewReader(files), *fill.Owners)
	files.Close()
	<-packed
	return err
}

func changeOwners(out *tar.Writer, in *tar.Reader, owners compose.Owners) error {
	for {
		header, err := in.Next()
		if errors.Is(err, io.EOF) {
			return out.Close()
		}
		if err != nil {
			return err
		}
		header.Uid, header.Gid = owners.Users.Inside(header.Uid), owners.Groups.Inside(header.Gid)
		header.Format = tar.FormatPAX
		if err := out.WriteHeader(header); err != nil {
			return err
		}
		if _, err := io.Copy(out, in); err != nil {
			return err
		}
	}
}
