package peers

import (
	"context"
	"encoding/json"
	"net/http"
	"sync"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/gateway/peerlist"
)

// askTimeout bounds the greeting and the request together. A page waits this long for a hung gateway.
const askTimeout = 2 * time.Second

// Client asks the gateways of other processes. A nil Client has none.
type Client struct {
	List peerlist.List
	// OwnID is the ID of this process's gateway, which is never asked: the caller has it at hand.
	OwnID string
	// CertificateFile, if set, means that the gateways have TLS. It holds the certificate to expect, or its CA.
	CertificateFile string
}

// Answer is what one gateway said.
type Answer[T any] struct {
	Name string // its first address, or the entry of the List that has none
	// ID differs for each gateway process. It is empty if the gateway did not answer its greeting, or predates IDs.
	ID    string
	Value T     // zero if Err is set
	Err   error // a short phrase that is safe to show to the caller
}

// Gateway returns the answer's entry for a response.
func (a Answer[T]) Gateway() v1.Gateway {
	if a.Err != nil {
		return v1.Gateway{Name: a.Name, Error: a.Err.Error()}
	}
	return v1.Gateway{Name: a.Name}
}

// Get asks each gateway for path, which may have a query, and decodes its JSON. ctx must be that of an API
// request, whose credential is sent along. The answers are in the order of the List.
func Get[T any](ctx context.Context, c *Client, path string) []Answer[T] {
	return ask[T](ctx, c, message{method: http.MethodGet, path: path})
}

// Post is like Get, but sends body, which is JSON.
func Post[T any](ctx context.Context, c *Client, path string, body []byte) []Answer[T] {
	return ask[T](ctx, c, message{method: http.MethodPost, path: path, body: body})
}

func ask[T any](ctx context.Context, c *Client, m message) []Answer[T] {
	if c == nil {
		return nil
	}
	found := c.List.Find(ctx)
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()

	answers := make([]Answer[T], len(found))
	var mu sync.Mutex
	asked := map[string]int{} // from an ID to the index of the address whose greeting came back first
	claim := func(id string, index int) bool {
		mu.Lock()
		defer mu.Unlock()
		if _, taken := asked[id]; taken || id == c.OwnID {
			return false
		}
		asked[id] = index
		return true
	}
	var wg sync.WaitGroup
	for i, peer := range found {
		answer := &answers[i]
		*answer = Answer[T]{Name: peer.Address, Err: peer.Err}
		if peer.Err != nil {
			continue
		}
		wg.Go(func() {
			answer.ID, answer.Err = c.greet(ctx, peer)
			if answer.Err != nil {
				return
			}
			if first := claim(answer.ID, i); !first {
				return
			}
			answer.Value, answer.Err = fetch[T](ctx, c, peer, m)
		})
	}
	wg.Wait()
	return onePerGateway(answers, asked)
}

// onePerGateway lists each gateway under its first address, so that its name does not depend on a race.
// It empties asked.
func onePerGateway[T any](answers []Answer[T], asked map[string]int) []Answer[T] {
	var distinct []Answer[T]
	for _, answer := range answers {
		if answer.ID != "" {
			index, ok := asked[answer.ID]
			if !ok {
				continue
			}
			delete(asked, answer.ID)
			answer.Value = answers[index].Value
			answer.Err = answers[index].Err
		}
		distinct = append(distinct, answer)
	}
	return distinct
}

func fetch[T any](ctx context.Context, c *Client, peer peerlist.Peer, m message) (T, error) {
	var value, none T
	m.withCredential = true
	r, err := c.send(ctx, peer, m)
	if err != nil {
		return none, err
	}
	if r.Status != http.StatusOK {
		return none, refusal(r)
	}
	if json.Unmarshal(r.Body, &value) != nil {
		return none, peerlist.ErrWrongAnswer
	}
	return value, nil
}

// greet returns the ID of the gateway at peer.
func (c *Client) greet(ctx context.Context, peer peerlist.Peer) (id string, err error) {
	r, err := c.send(ctx, peer, message{method: http.MethodGet, path: greetingPath})
	if err != nil {
		return "", err
	}
	id = r.Header.Get(idHeader)
	if r.Status == http.StatusNoContent && id != "" {
		return id, nil
	}
	return "", refusal(r)
}
