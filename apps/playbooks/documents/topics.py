"""Keyword patterns, in nine languages, that infer a section's topic from its heading.

Structure takes precedence: a section whose heading matches no pattern is classified by its content.
"""

from __future__ import annotations

import re
import unicodedata
from enum import StrEnum


def _compile_multiline(pattern: str) -> re.Pattern[str]:
    """Compile a pattern written over several lines. Indentation is stripped; spaces within a line are kept."""
    return re.compile("".join(map(str.strip, pattern.splitlines())), re.IGNORECASE)


class Topic(StrEnum):
    """The subject of a section."""

    WHEN_NOT = "when not to use it"
    WHEN = "when to use it"
    BACKGROUND = "background"
    MESSAGES = "messages"
    AFTER = "afterwards"
    LOSSES = "what is lost"
    CONTACTS = "contacts"
    APPROVAL = "who agrees"
    RECORDS = "where it is written down"
    PROOF = "how one sees that it worked"
    NEEDED = "what must be true first"
    STEPS = "steps"


# Patterns are grouped by language: English, German, French, Spanish, Portuguese, Italian, Dutch, Japanese, Korean.
TOPIC_KEYWORDS: dict[Topic, str] = {
    Topic.BACKGROUND: r"""
        ^(?:overview|background|purpose|scope|introduction|intro|summary|context|objectives?|goals?|about|description)\b
        |table of contents|^contents$|^toc$|^references?$|^related|^(?:further |additional |external 
        |useful )?(?:links|resources|reading)$|^(?:further|external) documentation
        |^see also|^sources$|glossary|definitions|^faq|^(?:change |version |document )?history$|changelog
        |change log|^revisions?$|revision history|^versions?$|\bexamples?\b
        |\bsamples?\b|\bpracti[cs]e\b|\bdrills?\b|\bexercise|\btraining|\btry (?:this|it|the procedure)|rehears
        |game ?days?
        |chaos|(?:dev|staging|test)(?:elopment)? only|でのみ|architecture|diagram|prevent|best practice|lessons
        |known (?:issues|problems|limitations)|^notes?$
        |troubleshoot|common (?:issues|problems|errors|mistakes)|^if (?:it|this|that|the (?:rollback|revert
        |restore)) |philosoph
        |principles|^how it works|^how (?:the|our|we) |explanation|^why\b|open questions?|^tips|limitation|safety$
        |^appendix|^licen[cs]e|maintenance of this|^maintenance$|\bmetrics\b|^log$|rollback log|improvement
        |^what (?:is|are)\b|^what (?:\w+ )?happens|(?:useful|common|handy|quick|related|other|reference) commands
        |commands? summary|priorit(?:y|ies)$|^scripts|scripts$|우선순위|명령어 요약|command reference|cheat ?sheet
        |\bproven live\b|\bdrilled\b|^current |dependenc|^tools?$|^tooling|testing the rollback
        |rollback (?:test(?:ing|s)?|drills?)$|test(?:ing)? procedure
        |überblick|übersicht|hintergrund|einleitung|einführung|^zweck|^ziel\b|inhalt|beispiel|übung|probelauf|glossar|verweise
        |siehe auch|weiterführend|^anhang|geltungsbereich|historie|änderungsverzeichnis|architektur|fehlersuche
        |bekannte probleme
        |^aperçu|contexte|^objectif|^objet$|sommaire|table des matières|exemple|exercice|références|annexe
        |historique|glossaire|^portée
        |descripción|^resumen|introducción|^contexto|^objetivo|^propósito|índice|ejemplo|práctica|simulacro
        |referencias|^anexo|^ap[ée]ndice|comandos (?:de referencia|útiles)|historial
        |glosario|^alcance|visão geral|introdução|^sumário|exemplo|simulação|referências|histórico|^escopo
        |panoramica|introduzione|contesto|^scopo|sommario|esempi|esercitazion|riferimenti|appendice|cronologia|^obiettiv
        |overzicht|inleiding|achtergrond|^doel|inhoud|voorbeeld|oefening|verwijzingen|bijlage|geschiedenis
        |概要|はじめに|背景|目的|目次|(?:^|の)例$|演習|訓練|参考|付録|関連|用語|変更履歴|更新履歴|トラブルシュ
        |개요|배경|목적|목차|예시|연습|훈련|참고|부록|관련|용어|변경 ?이력|문제 ?해결""",
    Topic.WHEN: r"""
        when (?:to|should|do|would)|^when$|^use (?:this|it|when)|\btriggers?$|trigger (?:conditions?|criteria
        |points?)|(?<!success )(?<!acceptance )(?<!exit )criteria$|thresholds?
        |^conditions?$|^symptoms?|^signs?$|^reasons? (?:to|for)|decision (?:criteria|guide)
        |rollback (?:conditions|reasons)
        |^wann\b|auslöser|kriterien|symptome|schwellwert|anlässe?|^quand\b|critères|déclencheur|symptômes|seuils?|^cu[aá]ndo\b
        |criterios|síntomas|disparador|umbral|^quando\b|critérios|sintomas|gatilho|criteri\b|sintomi|soglie|^wanneer\b|symptomen
        |いつ|判断基準|実施基準|発動条件|条件$|症状|しきい値|閾値|언제|판단 ?기준|조건$|증상|임계""",
    Topic.MESSAGES: r"""
        (?:messages?|notification|communication|announcement|e-?mail|slack|status page|update)s? templates?
        |^templates?$|^messages?\b|message$
        |textbaustein|nachrichtenvorlage|vorlagen?$|modèles? de|plantillas?|modelos? de|modelli di|sjablo[on]
        |テンプレート|文例|템플릿""",
    Topic.AFTER: r"""
        ^post[- ]|checklist|\bcompletion\b|^afterwards?|^after (?:the |a |an )?(?:roll|revert|restor|recover
        |incident|deploy|completion)|follow[- ]?ups?|^next steps
        |^within \d|^before retry|^(?:immediate|short-term|long-term)\b.*\d|^audit\b|postmortem|root cause
        |^danach|nacharbeit|nachbereit|im anschluss|^nach (?:dem|der|einem)|^après|^suivi|después|seguimiento
        |posterior(?:es)?$|^depois|^após
        |acompanhamento|^dopo|successiv|^daarna|nazorg|^na (?:de|het)|事後|その後|完了後|後処理|사후|이후|후속""",
    Topic.LOSSES: r"""
        ^data loss|what is lost|^losses$|datenverlust|perte de données|pérdida de datos|perda de dados
        |perdita di dati|dataverlies
        |データ(?:の)?(?:損失|消失)|데이터 ?손실""",
    Topic.CONTACTS: r"""
        contacts?\b|on-?call|escalation|whom? to (?:call|contact)|vendors?$|communication channels|^support$
        |kontakte?|ansprechpartner
        |rufbereitschaft|eskalation|telefon|astreinte|escalade|contactos?|escalad[ao]|contatos?|contatti|contactpersonen|連絡先|エスカレーション
        |연락처|비상 ?연락""",
    Topic.APPROVAL: r"""
        \bwho (?:can|may|must|should|decides?|approves?|agrees?|authori)
        |\bwho (?:needs?|ha[sv]e?) to (?:approve|agree|sign)
        |(?<!with )(?<!without )approv(?:al|ers?)
        |authori(?:ty|[sz]ation)|sign-?off|decision (?:maker|flow|authority)
        |\bwer (?:entscheidet|darf|muss|gibt|stimmt)|freigabe|genehmigung|zustimmung|^qui\b|approbation
        |autorisation|\bquién\b|aprobaci
        |autorizaci|^quem\b|aprovaç|autorizaç|^chi\b|approvazione|autorizzazion|^wie\b|goedkeuring|toestemming
        |承認|決裁|判断者|승인|결재""",
    Topic.RECORDS: r"where it is written down|^records?$|^documentation$",
    Topic.PROOF: r"""
        verif|validat(?:e|ion)|smoke|^(?:health )?checks?\b|^confirm|^test(?:s|ing)?\b|success criteria
        |expected (?:result|outcome)|is done when|integrity
        |prüf|kontroll|^test|vérif|contrôl|comprob|validaci|validaç|controll[oi]|controle|確認|検証|動作テスト|확인|검증""",
    Topic.NEEDED: r"""
        prerequisit|pre-?requisite|^requirements?|^(?:required )?inputs?\b|^before (?:you|starting|the)
        |preconditions?|^preparation|^access\b|assumptions?|safeguards?|readiness
        |^you need|must be true|credentials|permissions|^safety|^warning|^important|^caution
        |voraussetzung|vorbereitung|benötigt|^wichtig|^achtung|prérequis|^avant\b|requisitos|^antes de
        |^importante|prerequisiti|^prima di
        |vereisten|voorwaarden|前提|事前準備|^準備|注意|사전|전제|^준비|주의""",
    Topic.STEPS: r"""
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
    |ロールバック|切り?戻|戻[すしる]|復元|復旧|롤백|되돌|복원|복구|원복"""
)
FORWARD_CHANGE_RE = _compile_multiline(
    r"""
    ^(?!.*(?:\bold|previous|\blast|earlier|known|stable|\bgood\b|fail|error|broken|stuck|down\b|roto|rota
    |fehl))(?:how to |the |our |first )?
    (?:deploy(?:ing|ments?)?|releas(?:e|es|ing)|publish(?:ing)?|install(?:ation|ing)?|build(?:ing)?|upgrad(?:e|es|ing)|provision(?:ing)?|set-?up
    |back-?ups?|bereitstellung|veröffentlichung|sicherung|déploiement|sauvegarde|despliegue|respaldo|implantação|distribuzione)\b
    |^(?:one-time|initial)\b.*\bset-?up|^(?!.*(?:前|再|戻)).*(?:デプロイ|リリース|バックアップ)$|^(?!.*(?:이전|재배포|롤백|복)).*(?:배포|백업)$"""
)
# A heading that groups several scenarios or methods, each of which is a separate procedure.
SCENARIO_GROUP_RE = _compile_multiline(
    r"""
    \b(?:scenarios|cases|incidents|situations|methods|options|procedures|playbooks|runbooks|alerts|szenarien|verfahren|möglichkeiten|störungen
    |scénarios|méthodes|procédures|incidents|escenarios|métodos|opciones|procedimientos|incidentes|cenários|opções|procedimentos|scenari|metodi
    |opzioni|scenario's|methoden)\b|シナリオ|ケース別|障害別|アラーム別|시나리오|장애별"""
)
SHARED_SECTION_RE = _compile_multiline(
    r"""
    ^(?:monitor(?:ing)?|version identification|identif\w+|verify|verification|check|watch|notify|communicate
    |inform|prepare|preparation|document (?:the|what|all)|validat(?:e|ion)
    |test(?:ing)?|überwach\w*|prüf\w*|vérif\w*|verific\w*)\b"""
)
# One phase of a rollback, such as “Prepare the rollback”, even though its heading mentions the rollback.
PHASE_RE = _compile_multiline(
    r"""
    ^(?:push|merge|pull\b|tag\b|prepar|before|plan\b|decid|determin|identif|find|locat|assess|detect|diagnos|investigat|notif|communicat|announc|tell|inform|start|stop
    |initiat|perform|execut|run\b|do\b|carry|begin|complet|finish|verif|check|confirm|test|monitor|watch|post|after|follow|document|clean|approv
    |trigger|choose|select|get|log|open|connect|wait|pause|disable|enable|scale|backup|back up|take|create|apply
    |switch|update|restart|drain)
    |vorbereit|prüf|kontroll|durchführ|vérif|prépar|exécut|verific|prepara|ejecut|execut|esegu|uitvoer|voorbereid|確認|準備|実施|実行|확인|준비|실행"""
)
SYMPTOM_RE = re.compile(
    r"\b(?:down|fail(?:s|ed|ing|ures?)?|errors?|high|slow|full|outage|not (?:responding|working|starting"
    r"|available)|unavailable|crash\w*|stuck|leak"
    r"|lost|corrupt\w*|expired|unreachable|degrad\w*|spikes?|exhaust\w*|timeouts?|breach)\b",
    re.IGNORECASE,
)
OPTION_RE = _compile_multiline(
    r"""
    ^(?:option|method|approach|alternative|way|scenario|strategy|procedure|case|variant|runbook|playbook|option|méthode|escenario|opción|método
    |cenário|opção|scenario|opzione|metodo|optie|variante|szenario|möglichkeit|方法|方式|シナリオ|パターン|案|방법|방식|시나리오|옵션)\s*(?:#\s*)?[0-9a-z１-９]{1,2}\b
    |^(?:by hand|manual(?:ly)?\b|using |with |via |through |over |from the |in the )|^(?:von hand|manuell|mit 
    |über |per )
    |^(?:à la main|manuellement|avec |via )|^(?:a mano|con |manualmente)|^(?:手動|自動)"""
)
STEP_PREFIX_RE = re.compile(
    r"^\W*(?:(?:step|phase|stage|schritt|étape|etape|paso|passo|fase|stap|passaggio|ステップ|手順|단계)\s*#?\s*[0-9０-９]{1,2}[a-z]?\b"
    r"|第?[0-9０-９]{1,2}\s*(?:단계|ステップ|段階))\s*[:.)–—-]*\s*",
    re.IGNORECASE,
)
NUMBER_PREFIX_RE = re.compile(
    r"^\(?(?:[0-9]{1,2}(?:\.[0-9]{1,2})*|[a-z])(?:[.):]+\s+|\s+(?=[^\W\d]))(?=\S)", re.IGNORECASE
)
LEADING_SYMBOLS_RE = re.compile(
    r"^(?:[\u2190-\u21ff\u2300-\u23ff\u2460-\u27bf\u2b00-\u2bff\U0001f000-\U0001faff][\ufe0f\u20e3]?\s*)+"
)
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
CONDITIONAL_RE = re.compile(
    r"\b(?:if|unless|when|whenever|in case|only|otherwise|else|should (?:the|this|it)|depending|where"
    r"|for (?:a|an|the)\b[^.]{2,60}:$|optional(?:ly)?"
    r"|wenn|falls|sofern|nur|sonst|si|sauf|sinon|cuando|solo|sólo|se|caso|quando|somente|apenas|solo|altrimenti|als|indien|alleen|anders)\b"
    r"|(?:場合|もし|なら|のみ)|(?:경우|만약|라면|때만)",
    re.IGNORECASE,
)
CHOICE_RE = re.compile(r"\bor\b|\bvs\.?\b|\bversus\b|\boder\b|\bou\b|[?？]", re.IGNORECASE)  # “Revert or fix?”
FAILURE_RE = re.compile(r"\bfail(?:ure|ures|ing|ed|s)\b|\boutage\b|\bbroken\b", re.IGNORECASE)
POST_PREFIX_RE = re.compile(r"(?:post|after)[- ](?:the |an? )?\w+", re.IGNORECASE)
MAX_TITLE_LENGTH = 400  # longer headings are truncated before matching
TOPIC_PATTERNS = {topic: _compile_multiline(keywords) for topic, keywords in TOPIC_KEYWORDS.items()}


def clean_title(text: str) -> str:
    """Strip Markdown markup, leading symbols and numbering from a heading."""
    text = unicodedata.normalize("NFKC", text[:MAX_TITLE_LENGTH])
    text = MARKUP_RE.sub(lambda match: match[1] or "", text).strip()
    text = LEADING_SYMBOLS_RE.sub("", text).strip()
    return NUMBER_PREFIX_RE.sub("", STEP_PREFIX_RE.sub("", text)).strip(" :–—-") or text.strip(" :") or text


def is_generic_title(title: str) -> bool:
    """Return True if a heading is generic, such as “Rollback steps”, and does not name its subject."""
    title = TOPIC_PATTERNS[Topic.STEPS].sub("", ROLLBACK_RE.sub("", title))
    remainder = re.sub(
        r"\b(?:immediate|instant|gradual|manual|automatic|emergency|quick|full|the|a|an|to|of|for|and|how|do|it|this)\b",
        "",
        title,
        flags=re.IGNORECASE,
    )
    return not re.search(r"[^\W\d_]{2}", remainder)


def detect_topic(title: str) -> Topic | None:
    """Return the topic that a heading indicates, or None if no keyword matches."""
    title = clean_title(title)
    if NO_ROLLBACK_RE.search(title) and not CHOICE_RE.search(title):
        return Topic.WHEN_NOT
    if (post_prefix := POST_PREFIX_RE.match(title)) and ROLLBACK_RE.search(title[post_prefix.end() :]):
        return None  # “Post-incident restore” is a rollback; “Post-rollback actions” follow one
    detected = next((topic for topic, pattern in TOPIC_PATTERNS.items() if pattern.search(title)), None)
    is_false_match = detected is Topic.PROOF and (FORWARD_CHANGE_RE.search(title) or FAILURE_RE.search(title))
    return None if is_false_match else detected  # e.g. “Deploy and verify”, “Verification failure”
