package robots

import (
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

const (
	byteOrderMark  = "\xEF\xBB\xBF"
	zeroWidthSpace = "\u200B"
	// latin1NoBreakSpace is not valid UTF-8 by itself, but ends some characters, such as "à".
	latin1NoBreakSpace = "\xA0"
)

var leadingNumber = regexp.MustCompile(`^\+?(\d+\.?\d*|\.\d+)([eE][-+]?\d+)?`)

// ProductToken returns the start of text that is a crawler's name: letters, "_" and "-" (RFC 9309, section 2.2.1).
func ProductToken(text string) string {
	for i := range len(text) {
		if c := text[i]; !isLetter(c) && c != '_' && c != '-' {
			return text[:i]
		}
	}
	return text
}

// group collects the lines of all groups that name one agent.
type group struct {
	exists bool
	// The next rule, and the next Crawl-delay, are meant for this agent.
	takesRules, takesDelay bool

	rules        []rule
	delaySeconds float64
	delayLine    int32
}

// parser reads one file.
//
// Crawl-delay is not in the RFC, so it must not end a group (section 2.2.4): the agents above and below it share the
// rules that follow. But they do not share the delay, or a file that lists a delay for each of several crawlers
// would give all of them the longest.
type parser struct {
	agent       string
	own, anyone group
	// A rule, or a Crawl-delay, has come since the last User-agent.
	afterRule, afterDelay bool
}

// Parse returns what text says to an agent, or to * if it does not name the agent or that is empty. It skips the
// lines that it does not understand. text must come from a Reader, which limits its size.
func Parse(text, agent string) *File {
	for i := 0; i < len(byteOrderMark) && strings.HasPrefix(text, byteOrderMark[i:i+1]); i++ {
		text = text[1:] // some files have only a part of the mark
	}
	text = strings.ReplaceAll(text, "\x00", "") // UTF-16 without a byte order mark has one beside each ASCII character
	text = strings.ReplaceAll(text, "\r\n", "\n")
	text = strings.ReplaceAll(text, "\r", "\n")

	p := parser{agent: agent}
	var number int32
	var hasDirective, hasOtherText bool
	for line := range strings.SplitSeq(text, "\n") {
		number++
		key, value := splitLine(line)
		// Google accepts these misspellings, and anything after them, so sites do not notice their mistake.
		switch {
		case hasAnyPrefix(key, "user-agent", "useragent", "user agent"):
			p.addAgent(value)
		case hasAnyPrefix(key, "allow"):
			p.addRule(rule{pattern: value, line: number, allows: true})
		case hasAnyPrefix(key, "disallow", "dissallow", "dissalow", "disalow", "diasllow", "disallaw"):
			p.addRule(rule{pattern: value, line: number})
		case hasAnyPrefix(key, "crawl-delay"):
			p.addDelay(value, number)
		case !hasAnyPrefix(key, "sitemap"):
			content, _, _ := strings.Cut(line, "#")
			hasOtherText = hasOtherText || trimBlanks(content) != ""
			continue
		}
		hasDirective = true
	}
	if hasOtherText && !hasDirective {
		return &File{isPage: true}
	}
	if p.own.exists {
		return p.own.compile()
	}
	return p.anyone.compile()
}

// splitLine returns the key in lower case. It accepts two words without a colon.
func splitLine(line string) (key, value string) {
	line, _, _ = strings.Cut(line, "#")
	key, value, found := strings.Cut(line, ":")
	if !found {
		words := strings.Fields(line)
		if len(words) != 2 {
			return "", ""
		}
		key = words[0]
		value = words[1]
	}
	return strings.ToLower(trimBlanks(key)), trimBlanks(value)
}

// trimBlanks removes from both ends of text what its author cannot see in an editor.
func trimBlanks(text string) string {
	for text != "" {
		_, size := utf8.DecodeRuneInString(text)
		if !isBlank(text[:size]) {
			break
		}
		text = text[size:]
	}
	for text != "" {
		_, size := utf8.DecodeLastRuneInString(text)
		if !isBlank(text[len(text)-size:]) {
			break
		}
		text = text[:len(text)-size]
	}
	return text
}

func isBlank(character string) bool {
	r, _ := utf8.DecodeRuneInString(character)
	return unicode.IsSpace(r) || character == zeroWidthSpace || character == latin1NoBreakSpace
}

func hasAnyPrefix(text string, prefixes ...string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(text, prefix) })
}

func (p *parser) groups() [2]*group { return [2]*group{&p.own, &p.anyone} }

func (p *parser) addAgent(name string) {
	for _, g := range p.groups() {
		if p.afterRule {
			g.takesRules = false
		}
		if p.afterRule || p.afterDelay {
			g.takesDelay = false
		}
	}
	p.afterRule = false
	p.afterDelay = false

	var named *group
	switch {
	case name == "*", strings.HasPrefix(name, "* "), strings.HasPrefix(name, "*\t"):
		named = &p.anyone
	case p.agent != "" && strings.EqualFold(ProductToken(name), p.agent):
		named = &p.own
	default:
		return
	}
	named.exists = true
	named.takesRules = true
	named.takesDelay = true
}

func (p *parser) addRule(r rule) {
	p.afterRule = true
	canMatch := strings.HasPrefix(r.pattern, "/") || strings.HasPrefix(r.pattern, "*")
	if !canMatch {
		return
	}
	for _, g := range p.groups() {
		if g.takesRules {
			g.rules = append(g.rules, r)
		}
	}
}

// addDelay keeps the longest delay of each group. It ignores a value that does not start with a positive number.
func (p *parser) addDelay(value string, line int32) {
	p.afterDelay = true
	seconds, _ := strconv.ParseFloat(leadingNumber.FindString(value), 64) // 0 if there is none, and +Inf if it is huge
	seconds = min(seconds, math.MaxInt32)                                 // JSON has no infinity
	for _, g := range p.groups() {
		if g.takesDelay && seconds > g.delaySeconds {
			g.delaySeconds = seconds
			g.delayLine = line
		}
	}
}

// compile returns a File that shares no memory with the text. It has no rules if all of them come to the same.
func (g *group) compile() *File {
	for i, r := range g.rules {
		g.rules[i].pattern = normalizePattern(r.pattern)
	}
	f := &File{
		delaySeconds: g.delaySeconds,
		totalRefusal: findTotalRefusal(g.rules),
		hasDisallow:  slices.ContainsFunc(g.rules, func(r rule) bool { return !r.allows }),
	}
	if g.delaySeconds > MaxDelay.Seconds() {
		f.totalRefusal = fmt.Sprintf("line %d, a Crawl-delay of more than a day", g.delayLine)
	}
	if f.hasDisallow && f.totalRefusal == "" {
		f.rules = pack(g.rules)
	}
	return f
}
