# Finds a supported Python interpreter and runs the command through install.py. Called by the scripts in bin/.
set -u
unset CDPATH
script_dir=$(cd "$(dirname "$0")" && pwd -P) || exit 1
root=$(cd "$script_dir/../.." && pwd -P) || exit 1
command=$1
shift

is_recent_enough() { "$1" -c 'import sys; sys.exit(sys.version_info < (3, 14))' >/dev/null 2>&1; }
can_create_venv() { "$1" -c 'import ensurepip, venv' >/dev/null 2>&1; }

# Prefer the existing virtual environment: it is the fastest option and does not need the venv module.
if [ -x "$root/.venv/bin/python" ] && is_recent_enough "$root/.venv/bin/python"; then
    exec "$root/.venv/bin/python" "$script_dir/install.py" "$command" "$@"
fi

# Prefer the system Python. Version managers build without optimisations, which is about 25% slower.
case ":$PATH:" in
    *:/usr/bin:*) system_python=/usr/bin/python3.14 ;;
    *) system_python= ;;
esac
python_without_venv=
#: PYTHON [operations]: The interpreter that creates `.venv` in a checkout. Default: The system Python, or another
#: suitable one.
for candidate in ${PYTHON:-} $system_python python3.14 python3 python3.15; do  # after 3.14, ruamel.yaml.clib has no wheel
    is_recent_enough "$candidate" || continue
    if can_create_venv "$candidate"; then
        exec "$candidate" "$script_dir/install.py" "$command" "$@"
    fi
    python_without_venv=$candidate
done

if [ -n "$python_without_venv" ]; then
    echo "bin/$command: $python_without_venv cannot create virtual environments. Nothing was changed. On Debian or Ubuntu, run \"apt-get install python3-venv\" as root and try again." >&2
else
    python_version=$(python3 --version 2>/dev/null) || python_version="none"
    echo "bin/$command requires Python 3.14 or later (found: ${python_version:-none}). Nothing was changed. Install it or set PYTHON to its path, then try again." >&2
fi
exit 1
