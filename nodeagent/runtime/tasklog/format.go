package tasklog

// File is one of the files of a log.
type File struct {
	Path   string
	Number int // counts from 1, so a missing number is a file that was rotated away
}

// Files lists the files of the log in dir, oldest first. Only the last one can still grow.
func Files(dir string) ([]File, error) {
	paths, err := files(dir)
	found := make([]File, len(paths))
	for i, path := range paths {
		found[i] = File{path, numberOf(path)}
	}
	return found, err
}

// Parse parses a record without its newline. The line's Text shares the record's memory.
func Parse(record []byte) (line Line, ok bool) {
	line, err := parseRecord(record)
	return line, err == nil
}
