package trial

import (
	"bytes"
	"context"
	"errors"

	"github.com/rundigitalplatform/rookery/api/carried"
	"github.com/rundigitalplatform/rookery/runtime"
)

// Image is the name of the pod's image, which is on the machine only during a trial.
const Image = "localhost/rookery-trial:1"

// programPath is the one file in it.
const programPath = "/trial"

func (m Machine) loadImage(ctx context.Context) (runtime.Image, error) {
	program, err := m.Program()
	if err != nil {
		return runtime.Image{}, err
	}
	archive, err := carried.Archive(Image, programPath, program)
	if err != nil {
		return runtime.Image{}, err
	}
	if _, err := m.Runtime.LoadImage(ctx, bytes.NewReader(archive)); err != nil {
		return runtime.Image{}, err
	}
	return m.Runtime.Image(ctx, Image)
}

func (m Machine) removeImage(ctx context.Context) error {
	image, err := m.Runtime.Image(ctx, Image)
	if errors.Is(err, runtime.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	return m.Runtime.RemoveImage(ctx, image.ID)
}
