"""An import-linter contract: an app imports only the listed modules of another app."""

from __future__ import annotations

from grimp import ImportGraph
from importlinter import Contract, ContractCheck, fields, output


class PublicInterfaces(Contract):
    """`public` has lines for each app, such as "health: models status". A package's submodules stay private."""

    public = fields.ListField(subfield=fields.StringField())
    libraries = fields.ListField(subfield=fields.StringField())
    unrestricted_importers = fields.ListField(subfield=fields.StringField())

    def check(self, graph: ImportGraph, verbose: bool) -> ContractCheck:
        lines = (line.partition(":") for line in self.public)
        public = {f"apps.{app}.{name}" for app, _, names in lines for name in names.split()}
        imports = {
            (importer, imported)
            for imported in graph.find_descendants("apps")
            for importer in graph.find_modules_that_directly_import(imported)
            if importer.startswith("apps.")
            and ".migrations." not in importer  # test_migration_imports.py has stricter rules for them
            and _get_app(importer) not in (_get_app(imported), *self.unrestricted_importers)
            and _get_app(imported) not in self.libraries
        }
        problems = [
            f"{importer} imports {module}, which is private." for importer, module in imports if module not in public
        ]
        problems += [
            f"No other app imports {module}. Make it private." for module in public - {module for _, module in imports}
        ]
        return ContractCheck(kept=not problems, metadata={"problems": sorted(problems)})

    def render_broken_contract(self, check: ContractCheck) -> None:
        for problem in check.metadata["problems"]:
            output.print_error(problem, bold=False)


def _get_app(module: str) -> str:
    return module.split(".")[1]
