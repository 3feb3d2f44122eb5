package proxy

import (
	"bytes"
	"fmt"
	"strconv"

	commonpb "go.temporal.io/api/common/v1"
	enumspb "go.temporal.io/api/enums/v1"
	"go.temporal.io/sdk/converter"
	"go.temporal.io/sdk/workflow"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// metadata is that of a payload, as the SDK writes it. Nothing changes one that is shared.
type metadata = map[string][]byte

const metadataType = "type" // of a search attribute

var (
	// plain is the metadata of JSON.
	plain = metadata{converter.MetadataEncoding: []byte(converter.MetadataEncodingJSON)}
	// typed is the metadata of search attributes, by type.
	typed = map[string]metadata{
		enumspb.INDEXED_VALUE_TYPE_BOOL.String():         ofType(enumspb.INDEXED_VALUE_TYPE_BOOL),
		enumspb.INDEXED_VALUE_TYPE_DATETIME.String():     ofType(enumspb.INDEXED_VALUE_TYPE_DATETIME),
		enumspb.INDEXED_VALUE_TYPE_KEYWORD.String():      ofType(enumspb.INDEXED_VALUE_TYPE_KEYWORD),
		enumspb.INDEXED_VALUE_TYPE_KEYWORD_LIST.String(): ofType(enumspb.INDEXED_VALUE_TYPE_KEYWORD_LIST),
	}
	// kept are the attributes that the SDK keeps of a proxy: its own, and the one of GetVersion.
	kept = func() []string {
		names := []string{"TemporalChangeVersion"}
		for _, key := range SearchAttributes() {
			names = append(names, key.GetName())
		}
		return names
	}()
	// often is what many proxies show, by what it says as JSON.
	often = frequent()
)

func frequent() map[string]*commonpb.Payload {
	all := map[string]*commonpb.Payload{}
	add := func(t enumspb.IndexedValueType, text string) {
		all[text] = &commonpb.Payload{Metadata: typed[t.String()], Data: []byte(text)}
	}
	for _, flag := range []bool{true, false} {
		add(enumspb.INDEXED_VALUE_TYPE_BOOL, strconv.FormatBool(flag))
	}
	for _, phase := range v1.Phases() {
		add(enumspb.INDEXED_VALUE_TYPE_KEYWORD, strconv.Quote(string(phase)))
	}
	add(enumspb.INDEXED_VALUE_TYPE_KEYWORD, strconv.Quote(v1.ReasonCreated))
	add(enumspb.INDEXED_VALUE_TYPE_KEYWORD_LIST, fmt.Sprintf("[%q]", fmt.Sprint(changeID, "-", versionNewest)))
	return all
}

func ofType(t enumspb.IndexedValueType) metadata {
	return metadata{converter.MetadataEncoding: plain[converter.MetadataEncoding], metadataType: []byte(t.String())}
}

// lean has what the SDK remembers of memo and search attributes share what is the same for
// many proxies: each would keep 0.4 KB for each map of metadata (docs/internals/performance.md). What
// it says stays the same, so no command changes.
func lean(info *workflow.Info) {
	found := info.SearchAttributes.GetIndexedFields() //nolint:staticcheck // the typed ones are a copy
	thin(info.Memo.GetFields(), found)
}

func thin(memo, found map[string]*commonpb.Payload) {
	share(memo[MemoProxy])
	for _, name := range kept { // and not what is there: its order would be another one each time
		p := found[name]
		share(p)
		if same, ok := often[string(p.GetData())]; ok && alike(same, p) {
			found[name] = same
		}
	}
}

// share leaves alone what it does not know, such as what is encrypted, and what has shared
// metadata already: a payload of often is that of other workflows, too.
func share(p *commonpb.Payload) {
	encoding := p.GetMetadata()[converter.MetadataEncoding]
	if string(encoding) != converter.MetadataEncodingJSON || &encoding[0] == &plain[converter.MetadataEncoding][0] {
		return
	}
	if len(p.Metadata) == 1 {
		p.Metadata = plain
		return
	}
	if same, ok := typed[string(p.Metadata[metadataType])]; ok && len(p.Metadata) == len(same) {
		p.Metadata = same
	}
}

// alike reports whether two search attributes are of the same type, and both JSON.
func alike(a, b *commonpb.Payload) bool {
	return len(a.Metadata) == len(b.Metadata) &&
		bytes.Equal(a.Metadata[metadataType], b.Metadata[metadataType]) &&
		bytes.Equal(a.Metadata[converter.MetadataEncoding], b.Metadata[converter.MetadataEncoding])
}
