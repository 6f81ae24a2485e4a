// The benchmark's visitors only check that the page names this script.
