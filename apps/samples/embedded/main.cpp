// A web server with its own main(), threads and signal handling, which embeds a node.
#include <understudy/embedded.hpp>

#include <httplib.h>
#include <kj/encoding.h>
#include <nlohmann/json.hpp>
#include <openssl/hmac.h>

#include <csignal>
#include <iostream>

#include "apps/samples/embedded/payments.capnp.h"

namespace payments {
namespace {

namespace us = understudy;
using namespace std::chrono_literals;

struct account : us::entity<Account> {
  using requests = us::list<Balance, Spend>;  // Customers send these, through serve().
  using messages = us::list<Credit>;          // Only this program can send a Credit.
  using tables = us::list<us::table<Event, "events">>;

  bool allow(const us::principal& who) const { return who.name == key(); }

  void on(Credit::Reader credit) {
    const auto event = us::key(credit.getEvent());
    if (rows<Event>().contains(event)) return;  // The sender has repeated the webhook.
    rows<Event>().edit(event);
    edit().setCents(read().getCents() + credit.getCents());
    edit().setCount(read().getCount() + 1);
  }
  void on(Spend::Reader spend) {
    if (spend.getCents() > read().getCents()) throw us::rejected{"not enough money", "low_balance"};
    edit().setCents(read().getCents() - spend.getCents());
  }
  void on(Balance::Reader, Account::Builder balance) const {
    balance.setCents(read().getCents());
    balance.setCount(read().getCount());
  }
};

us::service payment_service() {
  return us::service{"payments"}.add<account>("account");
}

/// Compares in constant time, so that the duration reveals nothing about the secret text.
bool is_equal(const std::string& given, const std::string& secret) {
  return given.size() == secret.size() &&
         CRYPTO_memcmp(given.data(), secret.data(), secret.size()) == 0;
}

/// Returns true if X-Signature is the HMAC-SHA256 of the body, in hexadecimal digits.
bool is_signed(const httplib::Request& request, const std::string& secret) {
  unsigned char digest[32];
  HMAC(EVP_sha256(), secret.data(), static_cast<int>(secret.size()),
       reinterpret_cast<const unsigned char*>(request.body.data()), request.body.size(), digest,
       nullptr);
  return is_equal(request.get_header_value("X-Signature"), kj::encodeHex(digest).cStr());
}

/// The sender repeats a webhook until the status is below 500. The account ignores a repeat.
int on_webhook(us::embedded_node& node, const std::string& body) {
  // The sender may add members at any time, which from_json() would refuse.
  auto sent = nlohmann::json::parse(body, nullptr, /*allow_exceptions=*/false);
  if (!sent.is_object()) return 400;
  nlohmann::json known;
  for (const auto* name : {"event", "customer", "cents"}) known[name] = std::move(sent[name]);

  capnp::MallocMessageBuilder memory;
  auto credit = memory.initRoot<Credit>();
  if (!us::from_json(known.dump(), credit) || credit.getEvent() == 0) return 400;
  const us::ref<account> to{credit.asReader().getCustomer()};
  return node.call<Credit>(to, credit.asReader(), {.timeout = 2s}).wait().http_status();
}

/// Returns the user whom the login proxy in front of this server names, or nullopt for a visitor.
///
/// The proxy sends the name with its own password as Basic credentials (RFC 7617). A bare header
/// would not do: any client could forge it, and cpp-httplib would decode "%61nn" to "ann".
std::optional<us::principal> user_of(const httplib::Request& request, const std::string& password) {
  constexpr std::string_view scheme = "Basic ";
  const auto header = request.get_header_value("Authorization");
  if (!header.starts_with(scheme)) return std::nullopt;
  const auto decoded = kj::decodeBase64(kj::StringPtr{header.c_str()}.slice(scheme.size()));
  const std::string credentials{decoded.begin(), decoded.end()};
  const auto colon = credentials.find(':');
  if (colon == credentials.npos || !is_equal(credentials.substr(colon + 1), password))
    return std::nullopt;
  return us::principal{credentials.substr(0, colon)};
}

/// Each stream holds a copy of this pointer, and one of the web server's threads. Half of the
/// threads stay free for the other requests, such as the webhooks.
const auto streams = std::make_shared<long>(CPPHTTPLIB_THREAD_POOL_COUNT / 2);

/// Passes a request to the node.
void on_api(us::embedded_node& node, const std::optional<us::principal>& user,
            const httplib::Request& in, httplib::Response& out) {
  const auto exchange =
      node.serve({in.method, in.target, {in.headers.begin(), in.headers.end()}, in.body}, user);
  const auto response = exchange.wait();
  out.status = response.status;
  out.headers.insert(response.headers.begin(), response.headers.end());
  if (!response.is_stream) return out.set_content(response.body, response.content_type);
  const auto thread = streams;
  if (thread.use_count() > *thread + 1) {
    out.status = 503;
    return;
  }
  out.set_chunked_content_provider(response.content_type, [exchange, thread](auto, auto& sink) {
    const auto events = exchange.read_events();
    if (events.empty()) sink.done();
    return events.empty() || sink.write(events.data(), events.size());
  });
}

/// Returns the environment variable `name`. An empty secret would let anybody in.
std::string secret_from(const std::string& name) {
  const char* value = std::getenv(name.c_str());
  if (value == nullptr || *value == '\0') throw std::runtime_error{"set the variable " + name};
  return value;
}

int serve(const std::string& config_file, const std::string& name, int port) {
  const auto secret = secret_from("WEBHOOK_SECRET");
  const auto proxy_password = secret_from("PROXY_PASSWORD");

  sigset_t signals;
  sigemptyset(&signals);
  for (const int each : {SIGINT, SIGTERM}) sigaddset(&signals, each);
  pthread_sigmask(SIG_BLOCK, &signals, nullptr);

  std::atomic<bool> has_failed = false;
  us::embedded_node node{
      payment_service,
      {.config_file = config_file,
       .name = name,
       .records_crashes = true,
       .on_log = [](us::severity, const std::string& line) { std::clog << line + '\n'; },
       .on_failure =
           [&](const std::string&) {
             has_failed = true;
             kill(getpid(), SIGTERM);
           }}};
  httplib::Server web;
  web.set_payload_max_length(1 << 20);
  web.Post("/webhook", [&](const auto& request, auto& response) {
    response.status = is_signed(request, secret) ? on_webhook(node, request.body) : 401;
  });
  const auto api = [&](const httplib::Request& request, httplib::Response& response) {
    on_api(node, user_of(request, proxy_password), request, response);
  };
  web.Get("/api/v1/.*", api).Post("/api/v1/.*", api).Delete("/api/v1/.*", api);
  if (!web.bind_to_port("127.0.0.1", port))
    throw std::runtime_error{"cannot listen on port " + std::to_string(port)};
  const std::jthread listener{[&] { web.listen_after_bind(); }};
  while (!web.is_running()) std::this_thread::yield();  // Only then does stop() have an effect.

  int received = 0;
  sigwait(&signals, &received);
  web.stop();
  node.stop();  // Hands over the leaderships, and ends the streams for which `listener` waits.
  return has_failed ? 1 : 0;
}

}  // namespace
}  // namespace payments

int main(int argc, char** argv) try {
  // All other commands, such as `status` and `backup`, are those of every Understudy program.
  if (argc < 2 || argv[1] != std::string{"serve"})
    return understudy::main(argc, argv, payments::payment_service);
  if (argc != 5) throw std::runtime_error{"usage: embedded serve CONFIG NODE PORT"};
  return payments::serve(argv[2], argv[3], std::stoi(argv[4]));
} catch (const std::exception& e) {
  std::cerr << e.what() << '\n';
  return 1;
}
