package cli

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestLayOutPage_FitsEachKindOfBlock(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ page, want string }{
		"a paragraph is joined and wrapped again": {
			"# Title\n\nOne two\nthree four five six seven eight.\n",
			"# Title\n\nOne two three four five\nsix seven eight.\n",
		},
		"each item of a list hangs": {
			"1. One two three four five six.\n   Seven.\n   - Eight.\n2. Nine.",
			"1. One two three four\n   five six. Seven.\n   - Eight.\n2. Nine.\n",
		},
		"code is not wrapped": {
			"Run:\n```sh\negressfleet run -- scrapy crawl shop\n\n| - cat\n```\nDone.",
			"Run:\n```sh\negressfleet run -- scrapy crawl shop\n\n| - cat\n```\nDone.\n",
		},
		"code in a list keeps only its own indentation": {
			"1. Write:\n   ```yaml\n   a:\n     b: 1\n   ```",
			"1. Write:\n```yaml\na:\n  b: 1\n```\n",
		},
		"a span is broken only if no line can hold it": {
			"Then run `egressfleet down`, or `egressfleet down --forget aws`.",
			"Then run\n`egressfleet down`, or\n`egressfleet down\n--forget aws`.\n",
		},
		"a table becomes records": {
			"Keys:\n| Key | Default | Meaning |\n|---|---|---|\n| `a` | 1 | One two three four |\n| `b` | | `x\\|y` |",
			"Keys:\nKey: `a`\n    Default: 1\n    Meaning: One two\n    three four\n\nKey: `b`\n    Meaning: `x|y`\n",
		},
		"a comment is left out": {"<!-- generated -->\nOne.", "One.\n"},
	} {
		require.Equal(t, c.want, layOutPage(c.page, 24), name)
	}
}
