//! The simulated threads, clocks and sockets behave as Linux's do, and repeat for a seed.

#![cfg(all(target_os = "linux", target_env = "gnu"))]
#![allow(clippy::unwrap_used)]

use std::io::ErrorKind;
use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex, mpsc};
use std::time::{Duration, Instant, SystemTime};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::{Builder, Runtime};
use tokio::time::{sleep, timeout};
use unum_sim_kernel::{Host, Link, Process, run};

const SERVER: Host = Host(Ipv4Addr::new(192, 0, 2, 1));
const ADDRESS: (Ipv4Addr, u16) = (SERVER.0, 7);
const SECOND: Duration = Duration::from_secs(1);

fn runtime() -> Runtime {
    Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap()
}

/// Runs `test` with an echo server, and a connection to it.
fn with_server(test: impl AsyncFnOnce(Process, TcpStream) + Send) {
    let serve = async || {
        let listener = TcpListener::bind(ADDRESS).await.unwrap();
        loop {
            let (mut from, mut to) = listener.accept().await.unwrap().0.into_split();
            tokio::spawn(async move { tokio::io::copy(&mut from, &mut to).await });
        }
    };
    run(1, || {
        let server = Process::spawn("server", SERVER, move || runtime().block_on(serve()));
        runtime().block_on(async {
            sleep(SECOND).await;
            let mut stream = TcpStream::connect(ADDRESS).await.unwrap();
            assert_eq!(echo(&mut stream).await.unwrap(), 7);
            test(server, stream).await;
        });
    });
}

async fn echo(stream: &mut TcpStream) -> std::io::Result<u8> {
    stream.write_u8(7).await?;
    stream.read_u8().await
}

#[test]
fn a_day_of_waiting_takes_no_real_time() {
    let (hours, started) = (Duration::from_secs(8 * 3600), Instant::now());
    let simulated = run(1, || {
        let (monotonic, wall) = (Instant::now(), SystemTime::now());
        std::thread::sleep(hours);
        let (_sender, receiver) = mpsc::channel::<()>();
        receiver.recv_timeout(hours).unwrap_err();
        runtime().block_on(async { sleep(hours).await });
        [monotonic.elapsed(), wall.elapsed().unwrap()].map(|time| time.as_secs())
    });
    assert_eq!(simulated, [86_400; 2]);
    assert!(started.elapsed() < hours);
}

#[test]
fn the_seed_decides_the_order_of_threads_and_random_numbers() {
    let outcome = |seed| {
        run(seed, || {
            let order = Arc::new(Mutex::new(Vec::new()));
            let spawn = |number: u32| {
                let order = Arc::clone(&order);
                std::thread::spawn(move || order.lock().unwrap().push(number))
            };
            (0..10).map(spawn).collect::<Vec<_>>().into_iter().for_each(|thread| thread.join().unwrap());
            (order.lock().unwrap().clone(), rand::random::<u64>())
        })
    };
    let [first, again, other] = [1, 1, 2].map(outcome);
    assert_eq!(first, again);
    assert!(first.0 != other.0 && first.1 != other.1);
}

#[test]
fn a_killed_process_closes_its_connections_and_its_port() {
    with_server(async |server, mut stream| {
        server.kill();
        assert_eq!(stream.read_u8().await.unwrap_err().kind(), ErrorKind::UnexpectedEof);
        assert_eq!(TcpStream::connect(ADDRESS).await.unwrap_err().kind(), ErrorKind::ConnectionRefused);
    });
}

#[test]
fn a_paused_process_accepts_connections_and_answers_later() {
    with_server(async |server, _| {
        server.pause();
        let mut stream = TcpStream::connect(ADDRESS).await.unwrap();
        timeout(60 * SECOND, echo(&mut stream)).await.unwrap_err();
        server.resume();
        assert_eq!(timeout(SECOND, stream.read_u8()).await.unwrap().unwrap(), 7);
    });
}

#[test]
fn a_host_without_power_is_silent_and_then_resets_its_old_connections() {
    with_server(async |server, mut stream| {
        SERVER.power_off();
        assert!(!server.is_alive());
        timeout(5 * SECOND, echo(&mut stream)).await.unwrap_err();
        SERVER.power_on();
        assert_eq!(stream.read_u8().await.unwrap_err().kind(), ErrorKind::ConnectionReset);
    });
}

/// Linux retransmits after 0.2, 0.6, 1.4, 3.0, 6.2 and 12.6 s.
#[test]
fn data_survives_a_partition_and_arrives_with_the_next_retransmission() {
    with_server(async |_, mut stream| {
        let started = Instant::now();
        Host::FIRST.set_link(SERVER, Link::Down);
        timeout(7 * SECOND, echo(&mut stream)).await.unwrap_err();
        Host::FIRST.set_link(SERVER, Link::Healthy);
        assert_eq!(stream.read_u8().await.unwrap(), 7);
        assert_eq!(started.elapsed().as_millis() / 100, 126);
    });
}

#[test]
fn a_sender_stalls_while_its_acknowledgments_are_lost() {
    with_server(async |_, mut stream| {
        let started = Instant::now();
        SERVER.set_link(Host::FIRST, Link::Down);
        stream.write_u8(1).await.unwrap();
        sleep(SECOND / 2).await;
        stream.write_u8(2).await.unwrap();
        sleep(7 * SECOND).await;
        SERVER.set_link(Host::FIRST, Link::Healthy);
        for (byte, tenths) in [(1, 126), (2, 131)] {
            assert_eq!(stream.read_u8().await.unwrap(), byte);
            assert_eq!(started.elapsed().as_millis() / 100, tenths);
        }
    });
}

#[test]
fn a_slow_link_keeps_the_order_of_bytes_and_a_reset_ends_the_connection() {
    with_server(async |_, mut stream| {
        Host::FIRST.set_link(SERVER, Link::Slow(SECOND));
        for byte in 0..100 {
            stream.write_u8(byte).await.unwrap();
        }
        for byte in 0..100 {
            assert_eq!(stream.read_u8().await.unwrap(), byte);
        }
        SERVER.reset_connections();
        assert_eq!(stream.read_u8().await.unwrap_err().kind(), ErrorKind::ConnectionReset);
    });
}

#[test]
fn the_real_machine_is_out_of_reach() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    run(1, || {
        assert_eq!(runtime().block_on(TcpStream::connect(address)).unwrap_err().kind(), ErrorKind::ConnectionRefused);
        std::net::UdpSocket::bind("127.0.0.1:0").unwrap_err();
        assert_eq!(std::fs::read("/proc/self/stat").unwrap_err().kind(), ErrorKind::NotFound);
    });
}
