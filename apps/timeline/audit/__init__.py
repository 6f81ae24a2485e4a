from apps.timeline.audit.batch import Batch, atomic_batch, collect, insert, update
from apps.timeline.audit.export import iter_export_lines
from apps.timeline.audit.pipeline import TransactionPipeline
