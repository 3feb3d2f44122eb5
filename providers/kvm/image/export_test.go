package image

// Waiting returns the number of callers blocked in Fetch.
func (f *Fetcher) Waiting() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	waiting := 0
	for _, fl := range f.flights {
		fl.mu.Lock()
		waiting += len(fl.listeners)
		fl.mu.Unlock()
	}
	return waiting
}
