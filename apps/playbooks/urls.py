"""URLs for playbooks."""

from django.urls import path

from apps.playbooks.views import (
    conversions,
    creation,
    editing,
    exports,
    matrix,
    message_templates,
    playbooks,
    revisions,
    steps,
    undo,
)

app_name = "playbooks"
urlpatterns = [
    path("playbooks/", playbooks.list_playbooks, name="list"),
    path("playbooks/new/", creation.new_playbook, name="new"),
    path("playbooks/drafts/", creation.create_playbook, name="create"),
    path("playbooks/preview/", editing.show_preview, name="preview_new"),
    path("playbooks/<slug:slug>/", playbooks.playbook_detail, name="playbook"),
    path("playbooks/<slug:slug>/draft/", editing.edit_yaml, name="draft"),
    path("playbooks/<slug:slug>/draft/sections/messages/", message_templates.edit_templates, name="messages"),
    path("playbooks/<slug:slug>/draft/sections/<slug:part>/", editing.edit_section, name="section"),
    path("playbooks/<slug:slug>/draft/steps/", steps.add_step, name="add_step"),
    path("playbooks/<slug:slug>/draft/steps/restore/", undo.undo_removal, name="restore_step"),
    path("playbooks/<slug:slug>/draft/steps/conversion/undo/", conversions.undo_conversion, name="undo_conversion"),
    path("playbooks/<slug:slug>/draft/steps/<int:position>/conversion/", conversions.convert_step, name="convert_step"),
    path("playbooks/<slug:slug>/draft/steps/<int:position>/move/", steps.move_step, name="move_step"),
    path("playbooks/<slug:slug>/draft/steps/<int:position>/copy/", steps.duplicate_step, name="duplicate_step"),
    path("playbooks/<slug:slug>/draft/steps/<int:position>/removal/", steps.remove_step, name="remove_step"),
    path("playbooks/<slug:slug>/draft/steps/<int:position>/", steps.edit_step, name="step"),
    path("playbooks/<slug:slug>/retirement/", revisions.retire_playbook, name="retire"),
    path("playbooks/<slug:slug>/reinstatement/", revisions.reinstate_playbook, name="reinstate"),
    path("playbooks/<slug:slug>/confirmation/", revisions.confirm_review, name="confirm"),
    path("playbooks/<slug:slug>/source/removal/", playbooks.unlink_playbook, name="unlink"),
    path("playbooks/<slug:slug>/preview/", editing.show_preview, name="preview"),
    path("playbooks/<slug:slug>/revisions/<int:number>/", revisions.revision_detail, name="revision"),
    path("playbooks/<slug:slug>/revisions/<int:number>/publication/", revisions.publish_revision, name="publish"),
    path("playbooks/<slug:slug>/revisions/<int:number>/print/", exports.print_view, name="print"),
    path("playbooks/<slug:slug>/revisions/<int:number>/playbook.md", exports.download_markdown, name="markdown"),
    path("playbooks/<slug:slug>/revisions/<int:number>/playbook.yaml", exports.download_yaml, name="yaml"),
    path("playbooks/<slug:slug>/revisions/<int:number>/restoration/", playbooks.restore_revision, name="restore"),
    path("playbooks/<slug:slug>/revisions/<int:number>/discard/", playbooks.discard_draft, name="discard"),
    path("message-templates/", message_templates.edit_templates, name="message_templates"),
    path("matrix/", matrix.decision_matrix, name="matrix"),
    path("schema/playbook.v1.json", playbooks.playbook_schema, name="schema"),
]
