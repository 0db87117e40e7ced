package blobstore

import (
	"context"
	"math"
	"net/http"
	"strconv"

	"github.com/rundigitalplatform/rookery/internal/host/system"
)

// spareHeader has [Spare] in the answer to a [Remote]'s listing. Earlier versions do not send it.
const spareHeader = "Rookery-Spare"

// Spare returns how many more bytes a store takes. It is [math.MaxInt64] if that is not known, as of a bucket.
func Spare(ctx context.Context, s Store) (int64, error) {
	if disk, is := s.(interface {
		Spare(context.Context) (int64, error)
	}); is {
		return disk.Spare(ctx)
	}
	return math.MaxInt64, nil
}

// Spare is for [Spare].
func (d Directory) Spare(context.Context) (int64, error) { return system.Spare(string(d)) }

// Spare is for [Spare].
func (s Remote) Spare(ctx context.Context) (int64, error) {
	answer, err := s.ask(ctx, http.MethodGet, "", nil)
	if err != nil {
		return 0, err
	}
	defer answer.Body.Close()
	if text := answer.Header.Get(spareHeader); text != "" {
		return strconv.ParseInt(text, 10, 64)
	}
	return math.MaxInt64, nil
}
