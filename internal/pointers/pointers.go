// Package pointers turns the items of an API list into the form that a lister returns, so that one decision serves a
// client and a controller. It copies nothing.
package pointers

// To returns a pointer to each item, in order. They point into the slice.
func To[T any](items []T) (all []*T) {
	for i := range items {
		all = append(all, &items[i])
	}
	return all
}
