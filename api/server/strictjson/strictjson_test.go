package strictjson_test

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/server/strictjson"
)

type inner struct {
	Word  string            `json:"word"`
	Words map[string]string `json:"words"`
}

type sample struct {
	Text   string    `json:"text,omitempty"`
	Number int       `json:"number"`
	Big    int64     `json:"big"`
	Switch bool      `json:"switch"`
	Inner  inner     `json:"inner"`
	Maybe  *inner    `json:"maybe"`
	List   []inner   `json:"list"`
	Time   time.Time `json:"time"`
	Secret string    `json:"secret"`
	Gone   inner     `json:"gone"`
	Unseen string    `json:"-"`
}

var rules = strictjson.Rules{
	Ignored: []string{"gone", "inner.ignored"},
	Hidden: func(path string, known bool) bool {
		return strings.HasPrefix(path, "secret") || path == "lost" && !known
	},
}

func TestDecode_ValidDocument(t *testing.T) {
	t.Parallel()
	const text = ` {"text": "ü \ud83d\ude00 \\ud800 \u2028 \"", "number": -7, "big": 9223372036854775807, "switch": true,
		"inner": {"word": "w", "words": {"a.b": "c", "": "d"}}, "maybe": {"word": "m"},
		"list": [{"word": "1"}, {}], "time": "2026-01-02T03:04:05Z", "gone": [null, {"x": {"y": 1e999}}]}` + "\n\t\r "
	var got sample
	require.NoError(t, strictjson.Decode([]byte(text), &got, rules))
	require.Equal(t, sample{
		Text: "ü 😀 \\ud800 \u2028 \"", Number: -7, Big: 9223372036854775807, Switch: true,
		Inner: inner{"w", map[string]string{"a.b": "c", "": "d"}}, Maybe: &inner{Word: "m"},
		List: []inner{{Word: "1"}, {}}, Time: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC),
	}, got)
}

func malformed(problem string) *strictjson.Error {
	return &strictjson.Error{Kind: strictjson.Malformed, Field: "body", Problem: problem}
}

func unknown(field, value string) *strictjson.Error {
	fields := "text, number, big, switch, inner, maybe, list, time, secret, gone"
	if strings.HasPrefix(field, "inner.") {
		fields = "word, words"
	}
	return &strictjson.Error{
		Kind: strictjson.Unknown, Field: field, Value: value, Problem: "is not a known field; use one of " + fields,
	}
}

func duplicate(field, value string) *strictjson.Error {
	return &strictjson.Error{Kind: strictjson.Duplicate, Field: field, Value: value, Problem: "appears more than once"}
}

func outOfRange(field, value string) *strictjson.Error {
	return &strictjson.Error{Kind: strictjson.OutOfRange, Field: field, Value: value, Problem: "is out of range"}
}

func wrongType(field, value, problem string) *strictjson.Error {
	return &strictjson.Error{Kind: strictjson.WrongType, Field: field, Value: value, Problem: problem}
}

func TestDecode_ReportsFirstError(t *testing.T) {
	t.Parallel()
	for name, bad := range map[string]struct {
		text string
		want *strictjson.Error
	}{
		"nothing":      {"", malformed("is empty")},
		"truncated":    {`{"text": `, malformed("ends unexpectedly at line 1, column 10")},
		"later line":   {"{\n\t\"text\": ü}", malformed("is not JSON at line 2, column 10")},
		"second value": {"{}\n {}", malformed("has data after the JSON value at line 2, column 2")},
		"bad byte":     {"{\"text\": \"ü\xc3\"}", malformed("is not UTF-8 at line 1, column 12")},
		"lone high surrogate": {
			`{"text": "\ud83d"}`,
			malformed("contains an unpaired UTF-16 surrogate at line 1, column 11"),
		},
		"lone low surrogate": {
			`{"text": "a\\\ude00"}`,
			malformed("contains an unpaired UTF-16 surrogate at line 1, column 14"),
		},
		"two high surrogates": {
			`{"text": "\ud83d\ud83d\ude00"}`,
			malformed("contains an unpaired UTF-16 surrogate at line 1, column 11"),
		},
		"surrogate in a name": {
			`{"\ud83dx": 1}`,
			malformed("contains an unpaired UTF-16 surrogate at line 1, column 3"),
		},
		"too deep": {
			`{"gone": ` + strings.Repeat("[", 40) + strings.Repeat("]", 40) + `}`,
			malformed("is nested more than 32 deep"),
		},
		"null":           {`null`, wrongType("body", "null", "is not an object")},
		"inner null":     {`{"maybe": null}`, wrongType("maybe", "null", "is not an object")},
		"unknown name":   {`{"inner": {"wort": 1.50}}`, unknown("inner.wort", "1.50")},
		"wrong case":     {`{"Text": "a"}`, unknown("Text", "a")},
		"excluded field": {`{"Unseen": "a"}`, unknown("Unseen", "a")},
		"dash":           {`{"-": "a"}`, unknown("-", "a")},
		"ignored path that is not a field": {
			`{"inner": {"ignored": []}}`,
			unknown("inner.ignored", "[…]"),
		},
		"document under an unknown name": {
			`{"inner": {"wort": "a b"}}`,
			unknown("inner.wort", "(hidden)"),
		},
		"hidden name":             {`{"lost": "x"}`, unknown("lost", "(hidden)")},
		"hidden number":           {`{"secret": 5}`, wrongType("secret", "(hidden)", "is not a string")},
		"name that may be hidden": {`{"secret key": {}}`, unknown("(hidden)", "{…}")},
		"name twice":              {`{"text": "a", "text": "b c"}`, duplicate("text", "b c")},
		"map's name twice":        {`{"inner": {"words": {"a": "1", "\u0061": "2"}}}`, duplicate("inner.words.a", "2")},
		"ignored name twice":      {`{"gone": {"a": 1, "a": "x y"}}`, duplicate("gone.a", "(hidden)")},
		"list's member": {
			`{"list": [{}, {"word": 1}]}`,
			wrongType("list[1].word", "1", "is not a string"),
		},
		"object for array":  {`{"list": {}}`, wrongType("list", "{…}", "is not an array")},
		"string for object": {`{"inner": "x y"}`, wrongType("inner", "(hidden)", "is not an object")},
		"boolean for map": {
			`{"inner": {"words": true}}`,
			wrongType("inner.words", "true", "is not an object"),
		},
		"boolean for string": {`{"text": true}`, wrongType("text", "true", "is not a string")},
		"number for boolean": {`{"switch": 0}`, wrongType("switch", "0", "is not true or false")},
		"string for number":  {`{"number": "x y"}`, wrongType("number", "x y", "is not a whole number")},
		"fraction":           {`{"number": 1.0}`, wrongType("number", "1.0", "is not a whole number")},
		"integer overflow":   {`{"big": 9223372036854775808}`, outOfRange("big", "9223372036854775808")},
		"malformed time":     {`{"time": "noon"}`, wrongType("time", "noon", "is not in the expected format")},
		"object for time":    {`{"time": {}}`, wrongType("time", "{…}", "is not in the expected format")},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var into sample
			err := strictjson.Decode([]byte(bad.text), &into, rules)
			require.Equal(t, bad.want, err)
			require.Empty(t, into, "the target is unchanged on error")
		})
	}
}

func FuzzDecodeAgreesWithEncodingJSON(f *testing.F) {
	f.Add(`{"text": "a", "inner": {"words": {"a": "b"}}, "list": [{}]}`)
	f.Fuzz(func(t *testing.T, text string) {
		var into sample
		if strictjson.Decode([]byte(text), &into, strictjson.Rules{}) != nil {
			return
		}
		var plain sample
		require.NoError(t, json.Unmarshal([]byte(text), &plain))
		require.Equal(t, plain, into)
	})
}
