package apiserver

import (
	goruntime "runtime"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

// growStack gives a request's goroutine the 32 kB of stack that it will need. Go would double the stack each time it is
// full, and adjust up to a hundred frames for that: a ninth of the time of a write.
//
//go:noinline
func growStack() {
	var frame [18 << 10]byte
	goruntime.KeepAlive(&frame)
}

// growingCreater has [growStack] called in the second goroutine of a create, whose first step is to make an object.
type growingCreater struct{ runtime.ObjectCreater }

func (c growingCreater) New(kind schema.GroupVersionKind) (runtime.Object, error) {
	growStack()
	return c.ObjectCreater.New(kind)
}
