package compose

// RelativeSource is an extension that load puts on a bind mount whose source was written as a relative path. Its value
// is that path, cleaned and relative to the project's directory, such as "data" or "../shared". The source itself is
// absolute by then. It is also in what `config` prints, which therefore means the same as the files.
const RelativeSource = "x-rookery-relative"
