"""A schema, the statements of an application that uses it, and migrations of that schema."""

SCHEMA = """
CREATE TABLE customers (
    id int PRIMARY KEY, email varchar(100) NOT NULL, name varchar(100), city varchar(20) CHARSET utf8mb3,
    tier varchar(10) NOT NULL DEFAULT 'free', UNIQUE KEY email_key (email), KEY city_index (city),
    CONSTRAINT tier_check CHECK (tier IN ('free', 'pro'))
);
CREATE TABLE orders (
    id int AUTO_INCREMENT PRIMARY KEY, customer_id int, total decimal(8,2) NOT NULL, balance int, views int unsigned,
    state enum('new', 'paid') NOT NULL DEFAULT 'new', flags set('gift', 'rush'), note text, code binary(2),
    placed datetime(3), updated timestamp NULL ON UPDATE CURRENT_TIMESTAMP,
    CONSTRAINT customer_key FOREIGN KEY (customer_id) REFERENCES customers (id) ON DELETE CASCADE
);
CREATE TABLE articles (body text, FULLTEXT KEY body_index (body)) ENGINE MyISAM;
CREATE VIEW paid_orders AS SELECT id FROM orders WHERE state = 'paid';
CREATE FUNCTION add_tax(amount int) RETURNS int DETERMINISTIC RETURN amount * 2;
CREATE PROCEDURE echo_amount(amount int) SELECT amount;
"""

OLD_STATEMENTS = """
INSERT INTO customers (id, email) VALUES (1, 'shopper1@example.com');
INSERT INTO customers (id, email, name, city, tier) VALUES
    (2, 'shopper2@example.com', REPEAT('😀', 100), 'Łódź', 'pro'), (3, 'shopper3@example.com', 'Ann', 'Łódź', 'pro');
INSERT INTO customers (id, email) VALUES (4, 'shopper1@example.com') ON DUPLICATE KEY UPDATE name = "Bo";
INSERT INTO orders (customer_id, total) VALUES (1, 0);
INSERT INTO orders (customer_id, total, balance, views, state, flags, note, code, placed) VALUES
    (2, 999999.99, -2000000000, 4000000000, 'paid', 'gift,rush', REPEAT('x', 300), 'ab', '2050-01-01 00:00:00.123');
SELECT id, email, name, city, tier FROM customers ORDER BY id;
SELECT id FROM customers WHERE name = 'ann';
SELECT COUNT(*) FROM customers FORCE INDEX (city_index) WHERE city = 'Łódź';
SELECT id, total, balance, views, state, flags, note, code, MICROSECOND(placed) FROM orders ORDER BY state;
SELECT id, add_tax(1) FROM paid_orders;
CALL echo_amount(1000);
UPDATE orders SET total = 1;
DELETE FROM customers WHERE id = 1;
SELECT id, updated IS NULL FROM orders;
INSERT INTO articles (body) VALUES ('rollback');
SELECT COUNT(*) FROM articles WHERE MATCH (body) AGAINST ('absent');
"""

REPLACE_TIER_CHECK = "ALTER TABLE customers DROP CONSTRAINT tier_check, ADD CONSTRAINT tiers CHECK (tier IN ({}))"
DROP_TEXT_DEFAULT = "ALTER TABLE orders ALTER note DROP DEFAULT"
# MySQL refuses to add a column that defaults to uuid() while sql_log_bin is on.
BREAKING = (
    "DROP TABLE articles",
    "RENAME TABLE articles TO posts",
    "ALTER TABLE orders DROP note",
    "ALTER TABLE orders RENAME COLUMN note TO remark",
    "ALTER TABLE orders ADD currency char(3) NOT NULL",
    "ALTER TABLE orders ADD tax int NOT NULL DEFAULT 0; ALTER TABLE orders ALTER tax DROP DEFAULT",
    "ALTER TABLE orders ADD tags set('a') NOT NULL",
    "ALTER TABLE orders ADD tax int NOT NULL DEFAULT (balance + 1)",
    "SET sql_log_bin = 0; ALTER TABLE orders ADD token char(32) DEFAULT (uuid())",
    "ALTER TABLE orders ADD summary varchar(3) AS (note) STORED",
    "ALTER TABLE orders ADD kind enum('a', 'b') NOT NULL UNIQUE",
    "ALTER TABLE orders ADD tax int, ADD CHECK (tax IS NOT NULL)",
    "ALTER TABLE orders ADD tax int, ADD CHECK (tax <=> 1)",
    "ALTER TABLE orders ADD tax int DEFAULT 0 CHECK (tax > 0)",
    "ALTER TABLE customers ALTER tier DROP DEFAULT",
    "ALTER TABLE orders MODIFY id int NOT NULL DEFAULT 0",
    "ALTER TABLE orders MODIFY balance int NOT NULL",
    "ALTER TABLE orders MODIFY balance mediumint",
    "ALTER TABLE orders MODIFY balance bigint unsigned",
    "ALTER TABLE orders MODIFY views int",
    "ALTER TABLE orders MODIFY views bigint unsigned zerofill",
    "ALTER TABLE orders MODIFY total decimal(8,3) NOT NULL",
    "ALTER TABLE orders MODIFY note varchar(255)",
    "ALTER TABLE orders MODIFY code binary(4)",
    "ALTER TABLE orders MODIFY placed datetime",
    "ALTER TABLE orders MODIFY placed date",
    "ALTER TABLE orders MODIFY updated timestamp NULL",
    "ALTER TABLE orders MODIFY state enum('new', 'settled') NOT NULL DEFAULT 'new'",
    "ALTER TABLE orders MODIFY state enum('paid', 'new') NOT NULL DEFAULT 'new'",
    "ALTER TABLE orders MODIFY flags set('gift')",
    "ALTER TABLE orders MODIFY note json",
    "ALTER TABLE customers MODIFY name varchar(50)",
    "ALTER TABLE customers MODIFY name tinytext",
    "ALTER TABLE customers MODIFY name varchar(100) CHARSET utf8mb3",
    "ALTER TABLE customers MODIFY city varchar(20) CHARSET latin1",
    "ALTER TABLE customers MODIFY name varchar(100) COLLATE utf8mb4_bin",
    "ALTER TABLE customers ADD UNIQUE (city)",
    "ALTER TABLE customers ADD UNIQUE (email(5))",
    "ALTER TABLE customers DROP KEY email_key",
    "ALTER TABLE customers DROP KEY city_index",
    "ALTER TABLE customers RENAME KEY city_index TO by_city",
    "ALTER TABLE articles DROP KEY body_index, ADD KEY body_index (body(10))",
    "ALTER TABLE orders ADD CHECK (total > 0)",
    REPLACE_TIER_CHECK.format("'free', 'team'"),
    "ALTER TABLE orders ADD FOREIGN KEY (balance) REFERENCES customers (id)",
    "ALTER TABLE orders DROP FOREIGN KEY customer_key",
    "CREATE TRIGGER closed BEFORE INSERT ON orders FOR EACH ROW SIGNAL SQLSTATE '45000'",
    "ALTER VIEW paid_orders AS SELECT id FROM orders",
    "DROP FUNCTION add_tax; CREATE FUNCTION add_tax(amount int) RETURNS int DETERMINISTIC RETURN amount * 3",
    "DROP PROCEDURE echo_amount; CREATE PROCEDURE echo_amount(amount tinyint) SELECT amount",
    "SET GLOBAL sql_mode = CONCAT(@@sql_mode, ',ANSI_QUOTES')",
)
HARMLESS = (
    "CREATE TABLE refunds (order_id int NOT NULL, FOREIGN KEY (order_id) REFERENCES orders (id))",
    "ALTER TABLE orders ADD tax int FIRST",
    "ALTER TABLE orders ADD currency char(3) NOT NULL DEFAULT ''",
    "ALTER TABLE orders ADD currency char(4) NOT NULL DEFAULT 'NULL'",
    "ALTER TABLE orders ADD token varbinary(2) NOT NULL DEFAULT 0xFFFE",
    "ALTER TABLE orders ADD created datetime NOT NULL DEFAULT CURRENT_TIMESTAMP",
    "ALTER TABLE orders ADD kind enum('a', 'b') NOT NULL",
    "SET sql_log_bin = 0; ALTER TABLE orders ADD token char(36) NOT NULL DEFAULT (uuid())",
    "ALTER TABLE orders ADD memo text NOT NULL DEFAULT (''), ADD rate float DEFAULT -1.5, ADD seen bit DEFAULT 0",
    "ALTER TABLE orders ADD details json",
    "ALTER TABLE orders ADD reference int UNIQUE",
    "ALTER TABLE orders ADD tax int unsigned NOT NULL DEFAULT 0 CHECK (tax >= 0)",
    "ALTER TABLE orders ADD payer int, ADD FOREIGN KEY (payer) REFERENCES customers (id)",
    "ALTER TABLE articles ADD id int AUTO_INCREMENT PRIMARY KEY",
    "ALTER TABLE orders ALTER state DROP DEFAULT",
    "ALTER TABLE orders MODIFY balance int(5) COMMENT 'in cents'",
    "ALTER TABLE orders MODIFY views bigint",
    "ALTER TABLE orders MODIFY total decimal(12,2)",
    "ALTER TABLE orders MODIFY note longtext",
    "ALTER TABLE orders MODIFY placed datetime(6)",
    "ALTER TABLE orders MODIFY state enum('new', 'paid', 'won''t pay') NOT NULL DEFAULT 'new'",
    "ALTER TABLE customers MODIFY name text",
    "ALTER TABLE customers CONVERT TO CHARSET utf8mb4 COLLATE utf8mb4_general_ci",
    "ALTER TABLE customers ADD KEY (name)",
    "ALTER TABLE customers ADD UNIQUE (email, city)",
    REPLACE_TIER_CHECK.format("'free', 'pro', 'team'"),
)
# The old statements survive these, but the catalogue does not prove it.
FALSE_WARNINGS = (
    "ALTER VIEW paid_orders AS SELECT id, total FROM orders WHERE state = 'paid'",
    "ALTER TABLE orders ADD doubled bigint AS (balance * 2)",
    "ALTER TABLE orders MODIFY state varchar(10) NOT NULL DEFAULT 'new'",
    "ALTER TABLE orders RENAME COLUMN note TO Note",
    "ALTER TABLE customers RENAME KEY email_key TO by_email",
    "ALTER TABLE customers MODIFY name varchar(100) COLLATE utf8mb4_unicode_ci",
    "ALTER TABLE articles ENGINE InnoDB",
)
# Whether these break depends on the engine, its version or the file system.
SERVER_DEPENDENT = (
    "ALTER TABLE orders ALTER balance DROP DEFAULT",
    DROP_TEXT_DEFAULT,
    "ALTER TABLE orders ADD tax int DEFAULT 0; ALTER TABLE orders ALTER tax DROP DEFAULT",
    "ALTER TABLE orders ADD seen timestamp NOT NULL",
    "SET explicit_defaults_for_timestamp = 0; ALTER TABLE articles ADD seen timestamp NOT NULL",
    "RENAME TABLE articles TO posts, posts TO Articles",
)
