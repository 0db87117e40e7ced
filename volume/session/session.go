// Package session names a series of reads of volumes, such as those of one backup. A peer gives a session all volumes
// of a consistency group as they were at one moment. The name travels in a context, and between peers in a request.
package session

import "context"

type key struct{}

// With returns a context for the reads of a session; "": each read stands alone. The reads must come one after the
// other, and those of one peer's replicated volumes without long pauses.
func With(ctx context.Context, id string) context.Context { return context.WithValue(ctx, key{}, id) }

// Of returns the session of a context, or "".
func Of(ctx context.Context) string {
	id, _ := ctx.Value(key{}).(string)
	return id
}
