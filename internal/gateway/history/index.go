package history

import (
	"bufio"
	"bytes"
	"cmp"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

const (
	indexSuffix  = ".csv"
	recordSuffix = ".warc.gz"
	// PartSuffix marks a long answer that is not whole yet. One that a killed worker has left can be deleted.
	PartSuffix = ".part"
)

// entry is a line of an index. A million of them are kept in memory, so it is small and has no pointer.
type entry struct {
	key uint64 // see key.short
	// place is the offset of the answer's record, or the number of its own file if size is 0.
	place    uint64
	size     uint32
	checksum uint32 // CRC-32 of the record or the file, as stored
	body     uint32 // CRC-32 of the response's body
	site     siteID
	session  sessionID
	kind     kind

	// These are not stored.
	isUsed bool
	source uint16 // in index.sources
	order  uint32
}

// storedFields is the number of an entry's fields in its line. The result of changesBy follows them.
const storedFields = 8

// appendLine writes each number in hexadecimal.
func (e *entry) appendLine(line []byte, changes []cookieID) []byte {
	line = strconv.AppendUint(line, e.key, 16)
	for _, field := range [storedFields - 1]uint64{
		e.place, uint64(e.size), uint64(e.checksum), uint64(e.body), uint64(e.site), uint64(e.session), uint64(e.kind),
	} {
		line = strconv.AppendUint(append(line, ','), field, 16)
	}
	for _, id := range changes {
		line = strconv.AppendUint(append(line, ','), uint64(id), 16)
	}
	return append(line, '\n')
}

// parseLine appends the line's numbers to fields.
func parseLine(line []byte, fields []uint64) (_ []uint64, isValid bool) {
	for text := range bytes.SplitSeq(line, []byte(",")) {
		field, err := strconv.ParseUint(string(text), 16, 64)
		if err != nil {
			return fields, false
		}
		fields = append(fields, field)
	}
	return fields, len(fields) >= storedFields
}

//nolint:gosec // a number that is too large is damage, which the checksum shows
func entryOf(fields []uint64) entry {
	return entry{
		key: fields[0], place: fields[1], size: uint32(fields[2]), checksum: uint32(fields[3]), body: uint32(fields[4]),
		site: siteID(fields[5]), session: sessionID(fields[6]), kind: kind(fields[7]),
	}
}

// index has the answers of a run's predecessors.
type index struct {
	entries []entry // by key, and then oldest first
	sources []source
	// setAside has the sites of which the run gets no answer at all.
	setAside map[siteID]bool
}

// source is what one worker has saved for one run.
type source struct {
	name    string // the path of its files, without their suffixes
	run     int
	records *os.File // nil if it cannot be opened
}

// loadIndex reads what has been saved before the run with the directory dir, and enters its signs in s.
func loadIndex(dir string, s *sessions) *index {
	x := new(index)
	for run, earlier := range earlierRuns(dir) {
		for _, name := range sourcesIn(earlier) {
			records, _ := os.Open(name + recordSuffix) //nolint:gosec // the run has named the directory
			x.sources = append(x.sources, source{name: name, run: run, records: records})
		}
	}

	lines := 0
	firstRun := map[siteID]int{} // whose answers still count
	for _, src := range x.sources {
		eachEntry(src.name, func(e entry, _ []uint64) {
			lines++
			if e.kind == kindFreshStart {
				firstRun[e.site] = src.run
			}
		})
	}
	x.entries = make([]entry, 0, lines) // one that grows would take several times the memory

	follow := s.follower()
	var firstPage uint64
	for i, src := range x.sources {
		eachEntry(src.name, func(e entry, changes []uint64) {
			if src.run < firstRun[e.site] || e.kind == kindFreshStart {
				return
			}
			e.source = uint16(i)             //nolint:gosec // beyond that, the checksum fails
			e.order = uint32(len(x.entries)) //nolint:gosec // no memory holds more
			follow(e)
			if e.kind == kindUnsaved {
				return
			}
			if e.kind == kindPage && firstPage == 0 {
				firstPage = e.key
			}
			for _, id := range changes {
				s.changes[cookieID(id)]++ //nolint:gosec // it was one
			}
			x.entries = append(x.entries, e)
		})
	}
	slices.SortFunc(x.entries, func(a, b entry) int {
		return cmp.Or(cmp.Compare(a.key, b.key), cmp.Compare(a.order, b.order))
	})
	s.examine(x.entries, firstPage)
	x.setAside = maps.Clone(s.hasChoices)

	// This worker may be replacing another in the middle of the run. Any answer that a site has given to that one may
	// have begun a session.
	for _, name := range sourcesIn(dir) {
		eachEntry(name, func(e entry, _ []uint64) {
			s.hasManySessions[e.site] = true
			if e.kind == kindForm {
				s.noteNewForm(e.site, e.session)
			}
		})
	}
	return x
}

// earlierRuns returns the directories with a lower number than dir, in their order.
func earlierRuns(dir string) (dirs []string) {
	own, _ := strconv.Atoi(filepath.Base(dir))
	for number := 1; number < own; number++ {
		dirs = append(dirs, filepath.Join(filepath.Dir(dir), strconv.Itoa(number)))
	}
	return dirs
}

// sourcesIn returns the names of a run's sources, oldest first.
func sourcesIn(dir string) (names []string) {
	files, _ := os.ReadDir(dir)
	for _, file := range files {
		if name, isIndex := strings.CutSuffix(file.Name(), indexSuffix); isIndex {
			names = append(names, filepath.Join(dir, name))
		}
	}
	return names
}

// HasAnswers reports whether the run with the directory dir has saved anything.
func HasAnswers(dir string) bool { return len(sourcesIn(dir)) > 0 }

// eachEntry reads a source's index as far as it can, and skips damaged lines.
func eachEntry(name string, visit func(e entry, changes []uint64)) {
	file, err := os.Open(name + indexSuffix) //nolint:gosec // the run has named the directory
	if err != nil {
		return
	}
	defer file.Close()

	lines := bufio.NewScanner(file)
	lines.Buffer(make([]byte, bufio.MaxScanTokenSize), bufio.MaxScanTokenSize)
	var fields []uint64
	for lines.Scan() {
		var isValid bool
		fields, isValid = parseLine(lines.Bytes(), fields[:0])
		if isValid {
			visit(entryOf(fields), fields[storedFields:])
		}
	}
	_ = lines.Err() // the answers of the remaining lines are fetched again
}

// find returns the entries with a key, and the position of the first.
func (x *index) find(k key) (same []entry, position int) {
	position, _ = slices.BinarySearchFunc(x.entries, k.short(), func(e entry, short uint64) int {
		return cmp.Compare(e.key, short)
	})
	return leading(x.entries[position:], k.short()), position
}

func leading(entries []entry, short uint64) []entry {
	n := 0
	for n < len(entries) && entries[n].key == short {
		n++
	}
	return entries[:n]
}

func (x *index) close() {
	for _, src := range x.sources {
		_ = src.records.Close() // which a nil file allows
	}
}

// ownFile returns the path of a long answer.
func ownFile(name string, number uint64) string {
	return name + "-" + strconv.FormatUint(number, 10) + recordSuffix
}
