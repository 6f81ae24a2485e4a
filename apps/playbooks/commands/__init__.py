"""Recognises the shell commands in manual instructions. Pure: no database access, and nothing is executed."""

from apps.playbooks.commands.apply import apply_offer, remove_covered
from apps.playbooks.commands.coverage import CoveredStep
from apps.playbooks.commands.offers import Offer, find_offers, has_rollback_command
from apps.playbooks.commands.requested import REQUESTABLE_OFFERS, build_requested_offer, is_offer_key
from apps.playbooks.commands.risk import Assessment, assess
from apps.playbooks.commands.script import NO_SURROUNDINGS, NearbyStep, Script, Surroundings
from apps.playbooks.commands.shell import FENCE_RE, changes_something, find_commands, is_command, is_read_only, parse
