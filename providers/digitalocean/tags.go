package digitalocean

import (
	"crypto/rand"
	"encoding/base32"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/egressfleet/egressfleet/providers"
)

// A tag is a resource of the team, and deleting it costs a request and removes it from every Droplet. So
// all marks of a Droplet are packed into a few tags that nothing else has:
//
//	egressfleet:INSTALLATION:NAME:NONCE:I-N:DATA
//
// DATA of the N tags, joined in order, is lower-case base32 of the UID, attempt, owner and spec mark, each
// on a line. The nonce keeps the cleanup after one Droplet from untagging its successor. Existing Droplets
// carry this format, so it must never change.
const (
	tagPrefix    = "egressfleet:"
	maxTagLength = 255
	intentWord   = "creating"
)

var tagEncoding = base32.NewEncoding("abcdefghijklmnopqrstuvwxyz234567").WithPadding(base32.NoPadding)

// intentTag exists, on no Droplet, while a Droplet of that name may be on its way. See creation.
func intentTag(installation, name string) string {
	return tagPrefix + installation + ":" + name + ":" + intentWord
}

// markTags returns new tags with the marks of req.
func markTags(req providers.CreateRequest) (tags []string) {
	prefix := fmt.Sprintf("%s%s:%s:%s:", tagPrefix, req.Installation, req.Name, strings.ToLower(rand.Text()[:6]))
	text := strings.Join([]string{req.UID, strconv.Itoa(req.Attempt), req.Owner, req.SpecMark}, "\n")
	data := tagEncoding.AppendEncode(nil, []byte(text))
	parts := slices.Collect(slices.Chunk(data, maxTagLength-len(prefix)-len("99-99:")))
	for i, part := range parts {
		tags = append(tags, fmt.Sprintf("%s%d-%d:%s", prefix, i+1, len(parts), part))
	}
	return tags
}

// ownTag is an intent or a part of a Droplet's marks.
type ownTag struct {
	installation, name string
	isIntent           bool
	position, data     string // position is I-N
}

func parseTag(tag string) (_ ownTag, ok bool) {
	rest, ok := strings.CutPrefix(tag, tagPrefix)
	switch f := strings.Split(rest, ":"); {
	case ok && len(f) == 3 && f[2] == intentWord:
		return ownTag{installation: f[0], name: f[1], isIntent: true}, true
	case ok && len(f) == 5:
		return ownTag{installation: f[0], name: f[1], position: f[3], data: f[4]}, true
	default:
		return ownTag{}, false
	}
}

// marks is what a Droplet's tags say about it.
type marks struct {
	tags               []string
	installation, name string // empty without a mark tag
	// complete is false while some tags are missing. The other fields are then empty.
	complete         bool
	uid, owner, spec string
	attempt          int
}

func marksOf(tags []string) (m marks) {
	parts := map[string]string{}
	for _, tag := range tags {
		if t, ok := parseTag(tag); ok && !t.isIntent {
			m.tags, m.installation, m.name, parts[t.position] = append(m.tags, tag), t.installation, t.name, t.data
		}
	}
	var data strings.Builder
	for i := range m.tags {
		part, ok := parts[fmt.Sprintf("%d-%d", i+1, len(m.tags))]
		if !ok {
			return m
		}
		data.WriteString(part)
	}
	text, err := tagEncoding.DecodeString(data.String())
	if lines := strings.SplitN(string(text), "\n", 4); err == nil && len(lines) == 4 {
		m.complete = true
		m.uid = lines[0]
		m.owner = lines[2]
		m.spec = lines[3]
		m.attempt, _ = strconv.Atoi(lines[1])
	}
	return m
}
