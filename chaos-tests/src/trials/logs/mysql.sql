CREATE DATABASE shop;
USE shop;
CREATE TABLE owners (name varchar(20) PRIMARY KEY);
CREATE TABLE cards (id smallint, pin varchar(4), note text NOT NULL, born date, kind enum('a'), CONSTRAINT low_id CHECK (id < 9));
CREATE TABLE regions (id int) PARTITION BY LIST (id) (PARTITION p VALUES IN (1));
CREATE VIEW short_names AS SELECT name FROM owners WHERE length(name) < 3 WITH CHECK OPTION;
CREATE PROCEDURE forge(reason text) SIGNAL SQLSTATE '23000' SET MYSQL_ERRNO = 1169, MESSAGE_TEXT = reason;
INSERT INTO owners VALUES ('zqplanted'), ('other');
CREATE USER app@'%', app@localhost;
GRANT ALL ON shop.* TO app@'%', app@localhost;

INSERT INTO owners VALUES ('zqplanted')
INSERT INTO cards (pin, note) VALUES ('zq', NULL)
INSERT INTO cards (pin, note) VALUES ('zqplanted', '')
INSERT INTO cards (id, note) VALUES (735194682, 'zqplanted')
INSERT INTO cards (note, id) VALUES ('', 'zqplanted'' for column ''zqplanted')
INSERT INTO cards (born, note) VALUES ('zqplanted', '')
INSERT INTO cards (kind, note) VALUES ('zqplanted', '')
INSERT INTO cards (id, pin, note) VALUES (10, '', 'zqplanted')
INSERT INTO cards (id) VALUES (1)
INSERT INTO cards VALUES ('zqplanted')
INSERT INTO cards (note, note) VALUES ('zqplanted', '')
INSERT INTO regions VALUES (735194682)
INSERT INTO short_names VALUES ('zqplanted2')
SELECT * FROM absent WHERE item = 'zqplanted'
SELECT * FROM mysql.db WHERE user = 'zqplanted'
SELECT absent('zqplanted')
SELECT (SELECT name FROM owners WHERE name <> 'zqplanted2')
SELECT name FROM owners WHERE name = ('zqplanted', 735194682)
SELECT 'zqplanted' UNION SELECT 1, 735194682
SELECT 1 FROM owners WHERE count(*) > 735194682
SELECT 1 FROM owners, owners WHERE 'zqplanted'
SELECT 9223372036854775807 + 735194682
SELECT 'zqplanted' COLLATE latin1_bin
CREATE TABLE owners (name char(20) DEFAULT 'zqplanted')
CREATE TABLE broken (id int DEFAULT 'zqplanted')
SET sql_mode = 'zqplanted'
SET time_zone = 'zqplanted'
KILL 735194682
DROP TABLE absent
ALTER TABLE owners ADD name char(20) DEFAULT 'zqplanted'
SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'Unknown database ''zqplanted'''
CALL forge('the card of zqplanted is invalid')
