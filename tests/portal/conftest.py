from tests.instance.conftest import clean_env, data_dir, data_paths  # noqa: F401
