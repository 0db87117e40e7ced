package render

import (
	"context"
	"errors"
)

// Render reads the files at o.Path.
func Render(ctx context.Context, o Options) (*Contents, error) { return nil, errors.ErrUnsupported }

// Images lists the images that c runs, sorted.
func Images(c *Contents) ([]string, error) { return nil, errors.ErrUnsupported }
