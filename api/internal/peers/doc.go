// Package peers finds the gateways of an installation, and asks their own ports on behalf of an API request.
//
// [Get] and [Post] take three steps, for all gateways in parallel:
//
//  1. [peerlist.List.Find] resolves the setting gateway.peers to addresses.
//  2. A greeting without a credential learns the ID of the gateway at each address; see [Greet].
//  3. Each gateway gets the request once, with the caller's own credential, and applies that token's restrictions.
//
// The greeting does two jobs. It shows which addresses lead to one gateway, or to this process, so that nothing is
// counted or done twice. And it fails at a port that expects TLS or belongs to another program, before a token has
// been sent there in clear.
//
// A gateway's port answers for itself alone, and the API's port refuses these requests, so there are no loops.
package peers
