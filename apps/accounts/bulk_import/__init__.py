"""Lists that people bring from elsewhere: a file or pasted cells become rows, and each kind of list says what a row is.

A kind is declared beside what it makes, as PEOPLE in `people/people_list.py`. Reading, the preview, the page and the
answer to programs are here, once for all.
"""
