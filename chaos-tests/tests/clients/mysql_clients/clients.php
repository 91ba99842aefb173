<?php
// What programs in PHP do with a MySQL server, done with a replica.
//
// usage: php clients.php HOST PORT [PASSWORD CA]
//        php clients.php HOST PORT,PORT,…   says "asks", and goes on until another one than the first answers
mysqli_report(MYSQLI_REPORT_ERROR | MYSQLI_REPORT_STRICT);
[$host, $port, $password, $ca] = array_slice(array_pad($argv, 5, ''), 1);

const VALUES = "SELECT 18446744073709551615, -5, 1.50, 1e300, 'ä🦀', NULL, CAST('2024-02-29 23:59:59.5' AS DATETIME(6)), x'00ff', length(REPEAT('x', 1000000))";
const ROW = ['18446744073709551615', -5, '1.50', 1e300, 'ä🦀', null, '2024-02-29 23:59:59.500000', "\x00\xff", 1000000];
const NODE = 'SELECT id, ? AS a FROM nodes WHERE node_type = ? AND sequence >= ?';

function check($what, $is, $expected) {
    if ($is !== $expected) throw new Exception("$what: " . var_export($is, true) . ', not ' . var_export($expected, true));
}

function refused($what, $code, $ask) {
    try {
        $ask();
    } catch (mysqli_sql_exception | PDOException $error) {
        return check($what, $error->errorInfo[1] ?? $error->getCode(), $code);
    }
    throw new Exception("$what: it was not refused");
}

function by_mysqli($host, $port, $password, $ca) {
    $open = function ($password) use ($host, $port, $ca) {
        $db = mysqli_init();
        if ($ca) $db->ssl_set(null, null, $ca, null, null);
        $db->real_connect($host, 'ann', $password, 'unum', (int) $port, null, $ca ? MYSQLI_CLIENT_SSL : 0);
        return $db;
    };
    $db = $open($password);
    if ($password) refused('a wrong password', 1045, fn() => $open('wrong'));
    $prepared = $db->prepare(VALUES);
    $prepared->execute();
    check('values', $prepared->get_result()->fetch_row(), ROW);
    $prepared = $db->prepare(NODE);
    check('columns before it is asked', $prepared->result_metadata()->field_count, 2);
    [$seven, $type, $least] = [7, 'unum', 0];
    $prepared->bind_param('isi', $seven, $type, $least);
    $prepared->execute();
    check('a node', $prepared->get_result()->fetch_all(), [['unum_1', 7]]);
    $prepared->attr_set(MYSQLI_STMT_ATTR_CURSOR_TYPE, MYSQLI_CURSOR_TYPE_READ_ONLY);
    $prepared->execute();
    $prepared->bind_result($id, $number);
    check('a cursor', [$prepared->fetch(), $id, $db->query('SELECT 1')->num_rows, $prepared->fetch()], [true, 'unum_1', 1, null]);
    refused('no such table', 1146, fn() => $db->query('SELECT * FROM nope'));
    $rows = [];
    $db->multi_query('SELECT 1; SELECT 2');
    do $rows[] = $db->store_result()->fetch_row()[0]; while ($db->next_result());
    check('several statements', $rows, ['1', '2']);
}

function by_pdo($host, $port, $password, $ca) {
    $how = [PDO::ATTR_EMULATE_PREPARES => false] + ($ca ? [PDO::MYSQL_ATTR_SSL_CA => $ca] : []);
    $db = new PDO("mysql:host=$host;port=$port;dbname=unum", 'ann', $password, $how);
    check('values', $db->query(VALUES)->fetch(PDO::FETCH_NUM), ROW);
    $prepared = $db->prepare(NODE);
    $prepared->execute(['ä', 'unum', 0]);
    check('a node', $prepared->fetchAll(PDO::FETCH_ASSOC), [['id' => 'unum_1', 'a' => 'ä']]);
    refused('no such table', 1146, fn() => $db->query('SELECT * FROM nope'));
    $db->beginTransaction();
    $db->commit();
}

// As an application does that has a list of servers: whoever breaks off is asked no more.
function go_on($host, $ports) {
    $ways = [
        'mysqli' => fn($port) => new mysqli($host, 'ann', '', 'unum', (int) $port),
        'pdo_mysql' => fn($port) => new PDO("mysql:host=$host;port=$port;dbname=unum", 'ann', ''),
    ];
    $ask = function ($db) {
        foreach ($db->query("SELECT @@hostname AS name FROM nodes WHERE id = 'unum_1'") as $row) return $row['name'];
    };
    $asking = array_map(fn($way) => $way($ports[0]), $ways);
    $first = array_map($ask, $asking);
    echo "asks\n";
    $late = time() + 60;
    foreach ($asking as $name => $db) {
        for ($turn = 0, $answered = $first[$name]; $answered === $first[$name];) {
            if (time() > $late) throw new Exception("$name: nobody else answers");
            try {
                $db = $db ?? $ways[$name]($ports[$turn % count($ports)]);
                $answered = $ask($db);
            } catch (mysqli_sql_exception | PDOException $error) {
                $db = null;
                $turn += 1;
            }
        }
        echo "$name went on\n";
    }
}

if (str_contains($port, ',')) {
    go_on($host, explode(',', $port));
    exit;
}

foreach (['mysqli' => 'by_mysqli', 'pdo_mysql' => 'by_pdo'] as $name => $asks) {
    if (!extension_loaded($name)) {
        echo "$name: not run: it is not installed\n";
        continue;
    }
    $asks($host, $port, $password, $ca);
    echo "$name ", PHP_VERSION, ": ok\n";
}
