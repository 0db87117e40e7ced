package volume

// Meter is a [Store] that can say how full its volumes are.
type Meter interface {
	// Used is how many bytes of its size a volume's files take; for a volume without files, those of its newest
	// snapshot. It may be half a minute late. The error is [ErrMissing] if the volume has neither.
	// It writes nothing, and may be called beside all other methods.
	Used(name string) (int64, error)
}
