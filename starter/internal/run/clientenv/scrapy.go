package clientenv

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"

	"github.com/egressfleet/egressfleet/api/client/scrapy"
)

// scrapyPackage is the name of our copy of the middleware's package. Under its usual name it would hide the project's
// own copy, which may be of another version.
const scrapyPackage = "egressfleet_run"

// scrapyEntryPoints replace two of Scrapy's commands, as its documentation allows any installed package to do. See
// "Register commands via setup.py entry points" there.
const scrapyEntryPoints = "[scrapy.commands]\n" +
	"crawl = " + scrapyPackage + "._entry:Crawl\n" +
	"runspider = " + scrapyPackage + "._entry:RunSpider\n"

// setScrapy makes a directory in which the middleware looks like an installed package. Python runs nothing there by
// itself, so no program but Scrapy's command is affected.
func (env variables) setScrapy(o Options) error {
	const variable = "PYTHONPATH"
	files, err := scrapyFiles()
	if err != nil {
		return err
	}
	dir := filepath.Join(o.Dir, "python")
	for name, text := range files {
		file := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(file), dirMode); err != nil {
			return err
		}
		if err := os.WriteFile(file, text, fileMode); err != nil {
			return err
		}
	}

	// Of two packages that replace a command, the later wins, and that must be the user's. An empty element would stand
	// for the working directory.
	if own := env[variable]; own != "" {
		dir += ":" + own
	}
	env[variable] = dir
	return nil
}

// scrapyFiles returns the contents of that directory by path.
func scrapyFiles() (map[string][]byte, error) {
	const metadataDir = scrapyPackage + "-0.dist-info"
	files := map[string][]byte{
		metadataDir + "/METADATA":         []byte("Metadata-Version: 2.1\nName: " + scrapyPackage + "\nVersion: 0\n"),
		metadataDir + "/entry_points.txt": []byte(scrapyEntryPoints),
	}
	modules, err := fs.ReadDir(scrapy.Source, scrapy.PackageDir)
	if err != nil {
		return nil, err
	}
	for _, module := range modules {
		text, err := scrapy.Source.ReadFile(path.Join(scrapy.PackageDir, module.Name()))
		if err != nil {
			return nil, err
		}
		files[path.Join(scrapyPackage, module.Name())] = text
	}
	// The package's own would import the whole middleware before _entry had checked the versions of Python and Scrapy.
	files[scrapyPackage+"/__init__.py"] = nil
	return files, nil
}
