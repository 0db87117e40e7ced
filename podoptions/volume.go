package podoptions

// Volume are the options of one volume of a pod.
type Volume struct{}
