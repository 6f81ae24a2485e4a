"""Keywords, in nine languages, that preselect a section's role from its heading. The author can override every one."""

from __future__ import annotations

import re
import unicodedata
from functools import lru_cache

from apps.runbook_import.outline.roles import Role
from apps.runbook_import.text.plain_text import LEADING_SYMBOLS_RE
from apps.runbook_import.text.source import MAX_LINES


def _compile_multiline(pattern: str) -> re.Pattern[str]:
    """Compile a pattern written over several lines. Indentation is stripped; spaces within a line are kept."""
    return re.compile("".join(map(str.strip, pattern.splitlines())), re.IGNORECASE)


# Patterns are grouped by language: English, German, French, Spanish, Portuguese, Italian, Dutch, Japanese, Korean.
ROLE_KEYWORDS: dict[Role, str] = {
    Role.BACKGROUND: r"""
        ^(?:overview|background|purpose|scope|introduction|intro|summary|context|objectives?|goals?|about|description)\b
        |^references?$|^related|^(?:further |additional |external |useful )?(?:links|resources|reading)$
        |^(?:further|external) documentation|^see also|^sources$|^faq|\bexamples?\b|\bsamples?\b|\bpracti[cs]e\b
        |\bdrills?\b|\bexercise|\btraining|\btry (?:this|it|the procedure)|rehears|game ?days?|chaos|architecture
        |prevent|best practice|lessons|known (?:issues|problems)|^notes?$|troubleshoot
        |common (?:issues|problems|errors|mistakes)|^if (?:it|this|that|the (?:rollback|revert|restore)) |philosoph
        |principles|^how it works|^how (?:the|our|we) |explanation|^why\b|open questions?|^tips|limitation|safety$
        |^appendix|^maintenance$|\bmetrics\b|^log$|rollback log|improvement|^what (?:is|are)\b|^what (?:\w+ )?happens
        |(?:useful|common|handy|quick|related|other|reference) commands|commands? summary|command reference|cheat ?sheet
        |priorit(?:y|ies)$|^scripts|scripts$|^current |^dependencies|overview$|^tools?$|^tooling
        |^test\w* (?:\w+ )?rollback|rollback test|test(?:ing)? procedure
        |überblick|übersicht|hintergrund|einleitung|einführung|^zweck|^ziel\b|beispiel|übung|probelauf|verweise
        |siehe auch|weiterführend|^anhang|geltungsbereich|architektur|fehlersuche|bekannte probleme
        |^aperçu|contexte|^objectif|^objet$|exemple|exercice|références|annexe|^portée
        |descripción|^resumen|introducción|^contexto|^objetivo|^propósito|ejemplo|práctica|simulacro|referencias|^anexo
        |^ap[ée]ndice|comandos (?:de referencia|útiles)|^alcance
        |visão geral|introdução|exemplo|simulação|referências|^escopo
        |panoramica|introduzione|contesto|^scopo|esempi|esercitazion|riferimenti|appendice|^obiettiv
        |overzicht|inleiding|achtergrond|^doel|voorbeeld|oefening|verwijzingen|bijlage
        |概要|はじめに|背景|目的|(?:^|の)例$|演習|訓練|参考|付録|関連|トラブルシュ
        |개요|배경|목적|예시|연습|훈련|참고|부록|관련|문제 ?해결|우선순위|명령어 요약""",
    Role.CRITERIA: r"""
        when (?:to|should|do|would)|^when$|^use (?:this|it|when)|\btriggers?$|trigger (?:conditions?|criteria
        |points?)|(?<!success )(?<!acceptance )(?<!exit )criteria$|thresholds?
        |^conditions?$|^symptoms?|^signs?$|^reasons? (?:to|for)|decision (?:criteria|guide|matrix|table|tree)
        |rollback (?:conditions|reasons)
        |^wann\b|auslöser|kriterien|symptome|schwellwert|anlässe?|^quand\b|critères|déclencheur|symptômes|seuils?|^cu[aá]ndo\b
        |criterios|síntomas|disparador|umbral|^quando\b|critérios|sintomas|gatilho|criteri\b|sintomi|soglie|^wanneer\b|symptomen
        |いつ|判断基準|実施基準|発動条件|条件$|症状|しきい値|閾値|언제|판단 ?기준|조건$|증상|임계""",
    Role.MESSAGES: r"""
        (?:messages?|notification|communication|announcement|e-?mail|slack|status page|update)s? templates?
        |^templates?$|^messages?\b|message$
        |textbaustein|nachrichtenvorlage|vorlagen?$|modèles? de|plantillas?|modelos? de|modelli di|sjablo[on]
        |テンプレート|文例|템플릿""",
    Role.CHECKLIST: r"""
        ^post[- ]|checklist|\bcompletion\b|^afterwards?|^after (?:the |a |an )?(?:roll|revert|restor|recover
        |incident|deploy|completion)|follow[- ]?ups?|^next steps
        |^within \d|^before retry|^(?:immediate|short-term|long-term)\b.*\d|^audit\b|postmortem|root cause
        |^danach|nacharbeit|nachbereit|im anschluss|^nach (?:dem|der|einem)|^après|^suivi|después|seguimiento
        |posterior(?:es)?$|^depois|^após
        |acompanhamento|^dopo|successiv|^daarna|nazorg|^na (?:de|het)|事後|その後|完了後|後処理|사후|이후|후속""",
    Role.DATA_LOSS: r"""
        ^data loss|what is lost|^losses$|datenverlust|perte de données|pérdida de datos|perda de dados
        |perdita di dati|dataverlies
        |データ(?:の)?(?:損失|消失)|데이터 ?손실""",
    Role.CONTACTS: r"""
        contacts?\b|on-?call|escalation|whom? to (?:call|contact)|vendors?$|communication channels|^support$
        |kontakte?|ansprechpartner
        |rufbereitschaft|eskalation|telefon|astreinte|escalade|contactos?|escalad[ao]|contatos?|contatti|contactpersonen|連絡先|エスカレーション
        |연락처|비상 ?연락""",
    Role.APPROVERS: r"""
        \bwho (?:can|may|must|should|decides?|approves?|agrees?|authori)
        |\bwho (?:needs?|ha[sv]e?) to (?:approve|agree|sign)
        |(?<!with )(?<!without )approv(?:al|ers?)
        |authori(?:ty|[sz]ation)|sign-?off|decision (?:maker|flow|authority)
        |\bwer (?:entscheidet|darf|muss|gibt|stimmt)|freigabe|genehmigung|zustimmung|^qui\b|approbation
        |autorisation|\bquién\b|aprobaci
        |autorizaci|^quem\b|aprovaç|autorizaç|^chi\b|approvazione|autorizzazion|^wie\b|goedkeuring|toestemming
        |承認|決裁|判断者|승인|결재""",
    Role.RECORDS: r"where it is written down|^records?$|^documentation$",
    Role.VERIFICATION: r"""
        verif|validat(?:e|ion)|smoke|^(?:health )?checks?\b|^confirm|^test(?! env)|success criteria
        |expected (?:result|outcome)|is done when|integrity check
        |prüf|kontroll|vérif|contrôl|comprob|validaci|validaç|controll[oi]|controle|確認|検証|验证|провер|動作テスト|확인|검증""",
    Role.PREREQUISITES: r"""
        prerequisit|pre-?requisite|^requirements?|^(?:required )?inputs?\b|^before (?:you|starting|the)
        |preconditions?|^preparation|^access\b|assumptions?|safeguards?|readiness
        |^you need|must be true|credentials|permissions|^safety|^warning|^important|^caution
        |voraussetzung|vorbereitung|benötigt|^wichtig|^achtung|prérequis|^avant\b|requisitos|^antes de
        |^importante|prerequisiti|^prima di
        |vereisten|voorwaarden|前提|事前準備|^準備|注意|사전|전제|^준비|주의""",
    Role.STEPS: r"""
        \bsteps?\b|procedures?|^process$|instructions|^how\b|^runbook|what to do|^actions?\b|resolution
        |remediation|mitigation|execution|^commands?$
        |schritte|ablauf|vorgehen|anleitung|durchführung|maßnahmen|étapes|procédure|marche à suivre|^comment\b
        |mode opératoire
        |^pasos|procedimiento|instrucciones|^cómo|passos|etapas|procedimento|instruções|passaggi|procedura|istruzioni|stappen|werkwijze
        |手順|方法|作業|対応|절차|단계|방법|순서""",
}
ROLLBACK_RE = _compile_multiline(
    r"""
    roll(?:ing|ed|s)?[ -]?(?:it )?back|rollbacks?|revert|restor|recover|\bundo|back(?:ing)?[ -]?out|fa(?:ll
    |il)[ -]?back|downgrad|\bback\b
    |(?:of|to) (?:an?|the) (?:previous|older|earlier|last)\b|zurück|rückgängig|wiederherstell|rücknahme|retour
    |restaur|revenir|annul|rétabl
    |volver|deshac|reversión|recupera|voltar|desfaz|reversão|reverter|ripristin|tornare|terug|herstel
    |ロールバック|切り?戻|戻[すしる]|復元|復旧|롤백|되돌|복원|복구|원복|回滚|恢复|откат|восстанов"""
)
HOTFIX_RE = re.compile(r"hot ?fix", re.IGNORECASE)
FORWARD_CHANGE_RE = _compile_multiline(
    r"""
    ^(?!.*(?:\bold|previous|\blast|earlier|known|stable|\bgood\b|fail))(?:how to |the |normal |first )?
    (?:deploy(?:ing|ments?)?|releas(?:e|es|ing)|publish(?:ing)?|install(?:ation|ing)?|upgrad(?:e|es|ing)|set-?up
    |bereitstellung|déploiement|despliegue|implantação)\b|^(?!.*(?:前|再|戻|이전|재)).*(?:デプロイ|リリース|배포)$"""
)
# A heading over several scenarios, methods or platforms.
GROUP_RE = _compile_multiline(
    r"""
    \b(?:scenarios|cases|methods|options|procedures|strategies|types|mechanisms|playbooks|runbooks|szenarien|scénarios
    |méthodes|escenarios|métodos|opciones|cenários|opções|scenari|metodi|opzioni|methoden)\b|\b(?:by|per) \w+$|-specific
    |シナリオ|別|시나리오|별"""
)
# A heading or label over a numbered list of ways, rather than of steps.
WAYS_RE = re.compile(r"\b(?:alternatives|approaches|methods|options|strategies|types)$", re.IGNORECASE)
PREPARATION_RE = _compile_multiline(
    r"""
    ^(?!.*(?:pre-|before )(?:deploy|release))(?:pre[- ]|prepar|before\b
    |determin|identif|find|locat|assess|diagnos|list\b|view\b|check\b|confirm\b|notify
    |(?:create |take )?(?:an? )?back ?up\b(?! restor)|vorbereit|prépar|voorbereid)|準備|准备|준비"""
)
IMPERATIVE_RE = _compile_multiline(
    r"""
    ^(?:announce|apply|assess|back ?up|build|change|check|checkout|choose|clean|clear|close|communicate|confirm|connect
    |create|decide|delete|deploy|determine|disable|document|drain|enable|execute|find|fix|freeze|get|go|identify|inform
    |initiate|invalidate|investigate|list|locate|log|look|mark|merge|monitor|notify|open|pause|perform|point|prepare
    |promote|publish|pull|purge|push|put|rebuild|redeploy|remove|restart|resume|review|run|scale|see|select|set|start
    |stop|switch|tag|take|tell|test(?! env)|trigger|turn|update|validate|verify|view|wait|watch|write)\b(?![-/])"""
)
ROLLBACK_VERB_RE = re.compile(
    r"(?:roll ?back|revert|restore|undo) (?!(?:de[ls]?|d[ao]|v[ií]a|by|of|using|with)\b)", re.I
)
OPTION_RE = _compile_multiline(
    r"""
    ^(?:option|method|approach|alternative|way|path|scenario|strategy|procedure|case|variant|type|level|tier|runbook
    |playbook|méthode|escenario|opci[oó]n|método|cenário|opção|opzione|metodo|optie|variante|szenario|möglichkeit|方法|方式
    |シナリオ|パターン|案|방법|방식|시나리오|옵션)(?: *#? *[0-9]{1,2}\b| +[a-z]\b|:)|^(?:step )?[0-9]{1,2}[a-d]\b
    |^(?:(?!open|access|navigate|go|log|sign|install|check|monitor)[\w.]+ ){0,3}(?:ui|cli|console
    |command line)(?: ?\(|:|$)
    |^(?:by hand|using|with|via|from|in the|von hand|mit|über|avec)\b
    |.{0,60}(?:の場合|\((?:option|옵션) ?[0-9a-d]\)$)"""
)
PLATFORM_RE = re.compile(
    r"\b(?:kubernetes|k8s|helm|argo ?cd|docker|ecs|lambda|cloud run|heroku|vms?|bare metal)\b", re.I
)
FALLBACK_RE = re.compile(r"(?:alternative(?:ly)?|emergency(?! back ?up)|fall ?back|last resort)\b", re.IGNORECASE)
LAST_RESORT_RE = _compile_multiline(
    r"""
    \b(?:if|unless|only|or|otherwise|alternative(?:ly)?|emergency|last resort|fall ?back|avoid
    |notfall|falls|wenn|si)\b"""
)
STEP_PREFIX_RE = re.compile(
    r"^\W*(?:(?:step|phase|stage|schritt|étape|etape|paso|passo|fase|stap|passaggio|ステップ|手順|단계)\s*#?\s*[0-9０-９]{1,2}[a-z]?\b"
    r"|第?[0-9０-９]{1,2}\s*(?:단계|ステップ|段階))\s*[:.)–—-]*\s*",
    re.IGNORECASE,
)
NUMBER_PREFIX_RE = re.compile(
    r"^\(?(?:[0-9]{1,2}(?:[.-][0-9]{1,2})*(?:[.):]+\s+|\s+(?=[^\W\d]))|[a-z][.)]\s+)(?=\S)", re.IGNORECASE
)
KEYCAP_RE = re.compile(r"^\s*(?:([0-9])\ufe0f?\u20e3|([\u2460-\u2473]))\s*")
MARKUP_RE = re.compile(
    r"\*\*|__|`|(?<!\w)[*_](?=\S)|(?<=\S)[*_](?!\w)|!?\[([^\]\n]{0,300})\]\([^()\n]{0,2000}\)|\{#[\w-]+\}|\s#+$"
)
NEGATION_RE = re.compile(
    r"\b(?:not|don['’]?t|doesn['’]?t|never|no|without|avoid|instead|nicht|kein\w*|nie|niemals|ohne|pas|jamais|ne|sans|nunca|sin|não|nao|sem|non|mai|senza"
    r"|niet|geen|nooit|zonder|fix(?:ing)? forward|forward fix|roll(?:ing)? forward)\b|(?:しない|せず|禁止|不要|避け"
    r"|ではなく|なし)"
    r"|(?:하지|않|금지|없이|마세요|말 ?것)|[¡!]?\bno\b",
    re.IGNORECASE,
)
# A negation of the rollback itself, as in “Don't roll back for …”. Does not match “immediately, without approval”.
NO_ROLLBACK_RE = _compile_multiline(
    r"""
    (?:\b(?:not|never|no|don['’]?t|avoid|nicht|nie|kein\w*|pas|jamais|non|nunca|não|niet|geen)\b|n['’]t\b)[^.\n]{0,24}?
    (?:roll|revert|restor|undo|\bback\b|\buse\b|zurück|verwend|benutz|retour|revenir|annul|utilis|volver|usar|voltar|tornare|ripristin|terug|gebruik)
    |\b(?:when|wann|quand|cu[aá]ndo|quando|wanneer)\b[^.\n]{0,12}\b(?:not|never|nicht|pas|ne|no|não|non|niet)\b
    |fix(?:ing)? forward|forward fix|roll(?:ing)? forward|hot ?fix instead|instead of (?:a |rolling )
    |consider (?:a )?hot ?fix
    |(?:ロールバック|切り戻)[^。\n]{0,8}(?:しない|不要|べきでない)|(?:롤백|되돌)[^.\n]{0,8}(?:않|금지|말)"""
)
PROHIBITION_RE = re.compile(
    r"\W{0,9}\b(?:please |what )?(?:(?:do|must|should|may) not|don['’]?ts?|never|avoid|not (?:to do|allowed)"
    r"|prohibit\w*|forbidden|niemals|jamais|nunca|nooit)\b",
    re.IGNORECASE,
)
CONDITIONAL_RE = re.compile(
    r"\b(?:if|unless|when|whenever|in case|only|otherwise|else|should (?:the|this|it)|depending|where"
    r"|for (?:a|an|the)\b[^.]{2,60}:$|optional(?:ly)?"
    r"|wenn|falls|sofern|nur|sonst|si|sauf|sinon|cuando|solo|sólo|se|caso|quando|somente|apenas|solo|altrimenti|als|indien|alleen|anders)\b"
    r"|(?:場合|もし|なら|のみ)|(?:경우|만약|라면|때만)",
    re.IGNORECASE,
)
CHOICE_RE = re.compile(r"\bor\b|\bvs\.?\b|\bversus\b|\boder\b|\bou\b|[?？]", re.IGNORECASE)  # “Revert or fix?”
FILLER_RE = re.compile(
    r"\b(?:the|a|an|to|of|for|and|how|do|it|this|by|go|detailed|details|execute|perform|guide)\b", re.I
)
MAX_TITLE_LENGTH = 400  # longer headings are truncated before matching
ROLE_PATTERNS = {role: _compile_multiline(keywords) for role, keywords in ROLE_KEYWORDS.items()}


def remove_inline_markup(text: str) -> str:
    """Remove emphasis, backticks and link targets."""
    return MARKUP_RE.sub(lambda match: match[1] or "", text)


def strip_markup(text: str) -> str:
    """Return a heading as plain text, without leading symbols. A keycap or circled digit becomes “1.”."""
    text = remove_inline_markup(text[:MAX_TITLE_LENGTH])
    text = KEYCAP_RE.sub(r"\1\2. ", text)  # only one of the two groups matches
    text = unicodedata.normalize("NFKC", text)
    return LEADING_SYMBOLS_RE.sub("", text.strip()).strip(" :")


def clean_title(text: str) -> str:
    """Strip Markdown markup, leading symbols and numbering from a heading."""
    text = strip_markup(text)
    return LEADING_SYMBOLS_RE.sub("", NUMBER_PREFIX_RE.sub("", STEP_PREFIX_RE.sub("", text))).strip(" :–—-") or text


def is_generic_title(title: str) -> bool:
    """Return True if a heading is generic, such as “Rollback steps”, and does not name its subject."""
    remainder = title
    for generic_words in (ROLLBACK_RE, ROLE_PATTERNS[Role.STEPS], FILLER_RE):
        remainder = generic_words.sub("", remainder)
    has_other_word = re.search(r"[^\W\d_]{2}", remainder)  # two consecutive letters
    return not has_other_word


@lru_cache(maxsize=MAX_LINES)
def detect_role(title: str) -> Role | None:
    """Classify a runbook section by its heading, or return None. For example, “Procedure” gives `Role.STEPS`."""
    # “When not to roll back” advises against a rollback, whereas “Roll back or fix forward?” offers a choice.
    if NO_ROLLBACK_RE.search(title) and not CHOICE_RE.search(title):
        return Role.WHEN_NOT
    if PROHIBITION_RE.match(title):
        return Role.PROHIBITIONS

    # Ignore a remark in parentheses: “At once (no approval needed)” is not about approvers.
    main_part, _, _ = title.partition("(")
    subject = main_part.strip() or title
    roles = [role for role, pattern in ROLE_PATTERNS.items() if pattern.search(subject)]
    # Roles are in order of precedence. The exception is a heading such as “Post-rollback verification”, where
    # “Post-” matches CHECKLIST first.
    is_verification_checklist = roles[:2] == [Role.CHECKLIST, Role.VERIFICATION]
    if is_verification_checklist:
        return Role.VERIFICATION
    return roles[0] if roles else None
