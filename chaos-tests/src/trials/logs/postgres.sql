CREATE TYPE mood AS ENUM ('calm');
CREATE DOMAIN digits AS text CONSTRAINT only_digits CHECK (VALUE ~ '^[0-9]*$');
CREATE SEQUENCE tickets MAXVALUE 10;
CREATE TABLE owners (name text PRIMARY KEY);
CREATE TABLE cards (id int, owner text REFERENCES owners, pin varchar(4), note text NOT NULL CHECK (note NOT LIKE 'zq%'));
CREATE TABLE regions (name text) PARTITION BY LIST (name);
CREATE TABLE vault (item text);
CREATE TABLE hidden (item text);
CREATE VIEW short_items AS SELECT item FROM vault WHERE length(item) < 3 WITH CHECK OPTION;
INSERT INTO owners VALUES ('zqplanted'), ('other');
ALTER TABLE vault ENABLE ROW LEVEL SECURITY;
SET app.token = zqplanted;
SET app.jwt TO "zqplanted";
CREATE ROLE app LOGIN;
GRANT ALL ON owners, cards, regions, vault, short_items, tickets TO app;

INSERT INTO owners VALUES ('zqplanted')
INSERT INTO cards VALUES (1, 'zqplanted2', '', '')
INSERT INTO cards VALUES (735194682, 'zqplanted', '', NULL)
INSERT INTO cards (note) VALUES ('zqplanted')
INSERT INTO cards (pin, note) VALUES ('zqplanted', '')
INSERT INTO regions VALUES ('zqplanted')
INSERT INTO vault VALUES ('zqplanted')
INSERT INTO short_items VALUES ('zqplanted')
SELECT * FROM hidden WHERE item = 'zqplanted'
SELECT * FROM absent WHERE item = 'zqplanted'
SELECT owners.absent FROM owners WHERE name = 'zqplanted'
SELECT absent(735194682, 'zqplanted')
SELECT * FROM owners WHERE name = 735194682
SELECT 'zqplanted" of relation "zqplanted'::int
SELECT '735194682'::smallint, 1
SELECT 'zqplanted'::mood
SELECT 'zqplanted'::digits
SELECT '{zqplanted'::text[]
SELECT '{"zqplanted": }'::jsonb
SELECT '2020-13-45 zqplanted'::timestamptz
SELECT make_date(735194682, 13, 1)
SELECT now() AT TIME ZONE 'zqplanted'
SELECT 735194682 / 0
SELECT setval('tickets', 735194682)
SELECT (SELECT name FROM owners WHERE name <> 'zqplanted2')
SELECT name, count(*) FROM owners HAVING count(*) > 735194682
SELECT 1 FROM owners 'zqplanted'
SET work_mem = 'zqplanted'
SELECT 'zqplanted' ~ '(zqplanted'
SELECT 'zqplanted'::text::bytea::uuid
DO $$ BEGIN RAISE 'the card of zqplanted is invalid'; END $$
DO $$ BEGIN RAISE unique_violation USING MESSAGE = 'relation "zqplanted" does not exist'; END $$ LANGUAGE plpgsql
