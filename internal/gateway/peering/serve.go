package peering

import (
	"encoding/json"
	"net/http"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/internal/gateway/pacing"
	"github.com/egressfleet/egressfleet/internal/gateway/peerlist"
)

const notListedText = "only the gateways in this gateway's gateway.peers may call this route"

// Handler serves the requests of other gateways, and passes the rest to next.
func (g *Group) Handler(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case !strings.HasPrefix(r.URL.Path, pathPrefix):
			next.ServeHTTP(w, r)
		case g == nil:
			http.Error(w, notListedText, http.StatusForbidden)
		default:
			g.serve(w, r)
		}
	})
}

func (g *Group) serve(w http.ResponseWriter, r *http.Request) {
	isGreeting := r.URL.Path == greetPath
	callee := r.Header.Get(calleeHeader)
	expectsAnother := callee != "" && callee != g.id
	if g.leaving.Load() || expectsAnother {
		w.Header().Set("Connection", "close") // the next connection may reach a successor
		http.Error(w, "the gateway is stopping, or has been replaced", http.StatusGone)
		return
	}
	if isGreeting {
		respond(w, greeting{ID: g.id})
		return
	}
	caller := peerlist.Secret(r.Header.Get(secretHeader)).ID()
	if !g.knows(caller) {
		g.wantRound() // it may be a gateway that has just started
		http.Error(w, notListedText, http.StatusForbidden)
		return
	}

	w.Header().Del("Connection") // which closes the connection of a stranger
	if g.opts.OnPeerRequest != nil {
		g.opts.OnPeerRequest(r)
	}
	switch r.URL.Path {
	case exchangePath:
		g.serveExchange(w, r, caller)
	case reservePath:
		g.serveReserve(w, r, caller)
	case pacesPath:
		g.servePaces(w, r)
	default:
		http.NotFound(w, r)
	}
}

func (g *Group) serveExchange(w http.ResponseWriter, r *http.Request, caller string) {
	message, valid := read[exchange](w, r)
	if !valid || message.isTooLarge() {
		refuseMessage(w)
		return
	}
	g.takeCounts(message)
	g.noteCall(caller, message)
	if !message.Leaving && !g.view.Load().has(caller) {
		g.wantRound()
	}
	answer := g.countsFor(caller, g.currentUsage())
	answer.Introduces = g.leavingContacts()
	answer.News = g.answerNews(message.News)
	respond(w, answer)
}

// serveReserve does not ask whether this gateway owns the site. The caller may have noticed a change first.
func (g *Group) serveReserve(w http.ResponseWriter, r *http.Request, caller string) {
	claim, valid := read[pacing.Claim](w, r)
	if !valid || !claim.IsValid() {
		refuseMessage(w)
		return
	}
	wait, booked := g.calendar.Book(caller, claim)
	respond(w, booking{Wait: wait, Booked: booked})
}

func read[T any](w http.ResponseWriter, r *http.Request) (message T, valid bool) {
	err := json.NewDecoder(http.MaxBytesReader(w, r.Body, peerlist.MaxBodyBytes)).Decode(&message)
	return message, err == nil
}

func refuseMessage(w http.ResponseWriter) {
	w.Header().Set("Connection", "close")
	http.Error(w, "the message is malformed or too large", http.StatusBadRequest)
}

func respond[T any](w http.ResponseWriter, answer T) {
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(callTimeout)) // not every writer has deadlines
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(answer) // the caller notices a failure
}
