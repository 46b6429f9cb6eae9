// Tests the rules of a socket_server in virtual time, with streams whose clients the test plays.
#include "runtime/caf/post.hpp"
#include "runtime/node/sockets/socket_server.hpp"
#include "tests/support/manual_node.hpp"

#include <caf/actor_system.hpp>
#include <caf/event_based_actor.hpp>
#include <gtest/gtest.h>

namespace understudy::test {
namespace {

/// The client's end of a connection.
struct played_client {
  void send(std::string bytes) {
    unread += bytes;
    notify(true);
  }
  void take(std::size_t bytes) {
    window += bytes;
    notify(false);
  }
  void notify(bool is_readable) const {
    if (stream != nullptr) std::function{stream->on_ready}(is_readable);
  }

  byte_stream* stream = nullptr;  ///< Null once the server has closed the connection.
  std::shared_ptr<accepted_socket> socket;
  std::string unread, received;
  std::size_t window = 0;
  const char* last_written = nullptr;
  bool has_end = false, was_reset = false;
  int changes = 0;
};

class played_stream final : public byte_stream {
 public:
  explicit played_stream(played_client& client) : client_(client) { client.stream = this; }
  ~played_stream() override { client_.stream = nullptr; }

  input read(std::size_t) override { return {buffer_ = std::exchange(client_.unread, {})}; }
  std::optional<std::size_t> write(std::string_view bytes) override {
    const auto taken = bytes.substr(0, client_.window);
    client_.window -= taken.size();
    client_.received += taken;
    client_.last_written = bytes.data();
    return taken.size();
  }
  void shut_down() override { client_.has_end = true; }
  void discard_output() override { client_.was_reset = true; }

 private:
  played_client& client_;
  std::string buffer_;
};

struct played_sockets final : sockets {
  struct listener final : stream_listener {
    explicit listener(played_sockets& owner) : port_of(owner) {}
    void start(std::function<void(std::unique_ptr<byte_stream>)> f) override { port_of.accept = f; }
    void stop() override {}
    played_sockets& port_of;
  };
  result<std::unique_ptr<stream_listener>> listen(const endpoint&, const options&) override {
    return std::unique_ptr<stream_listener>{std::make_unique<listener>(*this)};
  }
  std::function<void(std::unique_ptr<byte_stream>)> accept;
};

class SocketServer : public ::testing::Test {
 protected:
  static constexpr std::size_t mebibyte = 1u << 20;

  SocketServer() {
    std::const_pointer_cast<node_context>(host.node())->ports.sockets = port;
    server = std::move(*socket_server::open(host.node(), {},
                                            {.listening = {"lines", 8},
                                             .idle_bytes = 1000,
                                             .refusal = "full",
                                             .output_bytes_max = 4 * mebibyte,
                                             .buffer_bytes_max = 8 * mebibyte}));
    server->start(owner, [this](std::shared_ptr<accepted_socket> socket) {
      socket->on_change = [&client = clients.back()] { ++client.changes; };
      clients.back().socket = std::move(socket);
    });
  }
  ~SocketServer() override {
    kill_now(owner);
    host.run();
  }

  played_client& connect(const std::string& from = "10.0.0.1", std::size_t window = 0) {
    auto& client = clients.emplace_back();
    client.window = window;
    auto stream = std::make_unique<played_stream>(client);
    stream->peer = from + ":1";
    port->accept(std::move(stream));
    return client;
  }
  void wait_seconds(int count) { host.advance(std::chrono::seconds{count}); }

  manual_node host;
  std::shared_ptr<played_sockets> port = std::make_shared<played_sockets>();
  caf::actor owner =
      host.system().spawn([] { return caf::behavior{[](const task& work) { work(); }}; });
  std::list<played_client> clients;
  std::unique_ptr<socket_server> server;
};

TEST_F(SocketServer, ReportsThatTheOutputHasDrainedAndKeepsNoBuffer) {
  auto& client = connect("10.0.0.1", 2);
  client.socket->write("abcd");
  client.socket->write("ef");
  EXPECT_EQ(client.socket->unsent_bytes(), 4u);
  client.take(10);
  EXPECT_EQ(client.received, "abcdef");
  EXPECT_EQ(client.changes, 1);
  EXPECT_EQ(server->buffer_bytes(), 0u);
}

TEST_F(SocketServer, TakesOverALargeBufferWithoutACopy) {
  auto& client = connect("10.0.0.1", 10);
  std::string large(mebibyte, 'x');
  const auto* original = large.data();
  client.socket->write_and_clear(large);
  client.take(mebibyte);
  EXPECT_EQ(client.last_written - original, 10);
  EXPECT_EQ(client.received.size(), mebibyte);
}

TEST_F(SocketServer, FlushesBeforeACloseAndThenDiscardsInputUntilTheClientIsSilent) {
  auto& client = connect();
  client.send("unread before the close");
  client.socket->write("bye");
  client.socket->close();
  wait_seconds(5);
  EXPECT_EQ(client.unread, "");
  EXPECT_FALSE(client.has_end);
  client.take(3);
  EXPECT_EQ(client.received, "bye");
  EXPECT_TRUE(client.has_end);
  EXPECT_NE(client.stream, nullptr);
  wait_seconds(3);
  EXPECT_EQ(client.stream, nullptr);
  EXPECT_FALSE(client.was_reset);
}

TEST_F(SocketServer, CutsOffClientsThatDelayAClose) {
  auto& deaf = connect();
  auto& talker = connect();
  deaf.socket->write("bye");
  deaf.socket->close();
  talker.socket->close();
  for (int i = 0; i < 13; ++i) {
    talker.send("more");
    wait_seconds(1);
  }
  EXPECT_TRUE(deaf.was_reset);
  EXPECT_EQ(server->size(), 0u);
}

TEST_F(SocketServer, EvictsAStalledReaderOnlyAboveTheOutputLimit) {
  auto& below = connect();
  auto& above = connect();
  below.socket->write(std::string(mebibyte, 'x'));
  above.socket->write(std::string(5 * mebibyte, 'x'));
  wait_seconds(60);
  EXPECT_TRUE(below.socket->is_open());
  EXPECT_TRUE(above.was_reset);
  EXPECT_EQ(above.changes, 1);
}

TEST_F(SocketServer, EvictsFromTheHostThatHoldsTheMostMemory) {
  auto& innocent = connect("10.0.0.1");
  innocent.socket->write(std::string(3 * mebibyte, 'x'));
  for (int i = 0; i < 4; ++i) connect("10.0.0.2").socket->hold(2 * mebibyte);
  EXPECT_TRUE(innocent.socket->is_open());
  EXPECT_LE(server->buffer_bytes(), 8 * mebibyte);
}

TEST_F(SocketServer, LeavesRoomForOtherHostsAndNeverReusesAnId) {
  for (int i = 0; i < 6; ++i) ASSERT_NE(connect().socket, nullptr);
  EXPECT_EQ(connect("10.0.0.1", 10).received, "full");
  clients.front().socket->close(false);
  EXPECT_EQ(connect().socket->id, 7u);
  EXPECT_NE(connect("10.0.0.2").socket, nullptr);
}

TEST_F(SocketServer, LetsASocketOutliveTheServer) {
  auto& client = connect();
  client.socket->write("unsent");
  server.reset();
  client.socket->write("late");
  client.socket->hold(1);
  client.socket->close();
  wait_seconds(2);
  EXPECT_TRUE(client.socket->is_closed());
}

}  // namespace
}  // namespace understudy::test
