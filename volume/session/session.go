// Package session identifies a series of volume reads, such as those of one backup. Within a session, a peer serves all
// volumes of a consistency group, or all local volumes of a pod, as of the same moment. The session ID is passed in a
// context, and between peers as a query parameter.
package session

import "context"

type key struct{}

// With returns a context for the reads of a session; "": each read stands alone. The reads must come one after the
// other, and those of one peer's volumes of a kind without long pauses.
func With(ctx context.Context, id string) context.Context { return context.WithValue(ctx, key{}, id) }

// Of returns the session of a context, or "".
func Of(ctx context.Context) string {
	id, _ := ctx.Value(key{}).(string)
	return id
}
