package shelf

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// Freeze stops the processes of the pods that use a volume, until thaw is called. any: there are such pods.
type Freeze = func(ctx context.Context, name string) (thaw func() error, any bool, err error)

type stillKey struct{}

// Still tells a snapshot that its caller holds all changes of the volumes, until hold ends. No pod is frozen for it then:
// one that waits in a write could not be.
func Still(ctx, hold context.Context) context.Context {
	return context.WithValue(ctx, stillKey{}, hold)
}

// Frozen calls do while the pods of all the volumes are frozen; any: there are such pods. They are thawed when it
// returns. After an error, what do has seen may not be of one moment.
func Frozen(ctx context.Context, freeze Freeze, names []string, do func(any bool) error) (err error) {
	if hold, is := ctx.Value(stillKey{}).(context.Context); is {
		return errors.Join(do(true), context.Cause(hold))
	}
	var thaws []func() error
	defer func() {
		for _, thaw := range slices.Backward(thaws) {
			err = errors.Join(err, thaw())
		}
	}()
	anyPod := false
	for _, name := range names {
		thaw, some, err := freeze(ctx, name)
		if err != nil {
			return fmt.Errorf("freeze the pods of volume %s: %w", name, err)
		}
		thaws, anyPod = append(thaws, thaw), anyPod || some
	}
	return do(anyPod)
}
