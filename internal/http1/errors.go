package http1

// SyntaxError says what is wrong with a message. It never quotes the message, which may hold secrets.
type SyntaxError string

func (e SyntaxError) Error() string { return string(e) }

// The errors for which a server has a status other than 400.
const (
	ErrHeadTooLarge   SyntaxError = "the header is too large"
	ErrVersion        SyntaxError = "the HTTP version is not 1.0 or 1.1"
	ErrTransferCoding SyntaxError = "the Transfer-Encoding is not supported"
)

// ErrNotHTTP1 is the error for a response in a binary protocol, such as HTTP/2.
const ErrNotHTTP1 SyntaxError = "the response is not in HTTP/1"

const (
	errRequestLine SyntaxError = "the request line is malformed"
	errStatusLine  SyntaxError = "the status line is malformed"
	errField       SyntaxError = "a header line is malformed"
	errHost        SyntaxError = "the Host header is missing, repeated or malformed"
	errLength      SyntaxError = "the Content-Length is malformed, or has conflicting values"
	errAmbiguous   SyntaxError = "the length of the body is ambiguous"
	errChunk       SyntaxError = "a chunk is malformed"
)
