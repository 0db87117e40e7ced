package node

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"golang.org/x/sync/singleflight"

	"github.com/rundigitalplatform/rookery/api/carried"
	"github.com/rundigitalplatform/rookery/node/images"
	"github.com/rundigitalplatform/rookery/runtime"
)

// carriedImage makes [carried.SocketImage] when a pod needs it.
type carriedImage struct {
	flight singleflight.Group
	id     string // of the image that this daemon has made; only the flight uses it
}

// load gives the name to the image of this daemon's program, also if an earlier version's has it.
func (c *carriedImage) load(ctx context.Context, store *images.Manager, unpack func() ([]byte, error)) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	_, err, _ := c.flight.Do("", func() (any, error) {
		image, err := store.Lookup(ctx, carried.SocketImage)
		if err == nil && image.ID == c.id || err != nil && !errors.Is(err, runtime.ErrNotFound) {
			return nil, err
		}
		program, err := unpack()
		if err != nil {
			return nil, err
		}
		archive, err := carried.Archive(carried.SocketImage, carried.SocketProgram, program)
		if err != nil {
			return nil, err
		}
		if _, err := store.Load(ctx, bytes.NewReader(archive)); err != nil {
			return nil, err
		}
		image, err = store.Lookup(ctx, carried.SocketImage)
		c.id = image.ID
		return nil, err
	})
	if err != nil {
		return fmt.Errorf("make the image of the program that rookery carries: %w", err)
	}
	return nil
}
