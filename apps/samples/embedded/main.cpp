// A web server with its own main(), threads and signal handling, which embeds a node.
#include <understudy/embedded.hpp>

#include <httplib.h>
#include <kj/encoding.h>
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

  void on(Credit::Reader credit) {
    const auto event = us::key(credit.getEvent());
    if (rows<Event>().contains(event)) return;  // The sender has repeated the webhook.
    rows<Event>().edit(event);
    edit().setCents(read().getCents() + credit.getCents());
    edit().setCount(read().getCount() + 1);
  }
  void on(Spend::Reader spend) {
    if (caller().name != key()) throw us::forbidden{};
    if (spend.getCents() > read().getCents()) throw us::rejected{"not enough money", "low_balance"};
    edit().setCents(read().getCents() - spend.getCents());
  }
  void on(Balance::Reader, Account::Builder balance) const {
    if (caller().name != key()) throw us::forbidden{};
    balance.setCents(read().getCents());
    balance.setCount(read().getCount());
  }
};

us::service payment_service() {
  return us::service{"payments"}.add<account>("account");
}

/// Returns true if X-Signature is the HMAC-SHA256 of the body, in hexadecimal digits.
bool is_signed(const httplib::Request& request, const std::string& secret) {
  unsigned char digest[32];
  HMAC(EVP_sha256(), secret.data(), static_cast<int>(secret.size()),
       reinterpret_cast<const unsigned char*>(request.body.data()), request.body.size(), digest,
       nullptr);
  const auto given = request.get_header_value("X-Signature");
  return given.size() == 64 && CRYPTO_memcmp(given.data(), kj::encodeHex(digest).cStr(), 64) == 0;
}

/// The sender repeats a webhook until the status is below 500. The account ignores a repeat.
int on_webhook(us::embedded_node& node, const std::string& body) {
  capnp::MallocMessageBuilder memory;
  auto credit = memory.initRoot<Credit>();
  if (!us::from_json(body, credit) || credit.getEvent() == 0) return 400;
  const us::ref<account> to{credit.asReader().getCustomer()};
  return node.call<Credit>(to, credit.asReader(), {.timeout = 2s}).wait().http_status();
}

/// Passes a request to the node. A login proxy in front of this server sets X-Forwarded-User.
void on_api(us::embedded_node& node, const httplib::Request& in, httplib::Response& out) {
  std::optional<us::principal> user;  // Stays empty for a visitor.
  if (in.has_header("X-Forwarded-User")) user = {in.get_header_value("X-Forwarded-User")};
  const auto exchange =
      node.serve({in.method, in.target, {in.headers.begin(), in.headers.end()}, in.body}, user);
  const auto response = exchange.wait();
  out.status = response.status;
  out.headers.insert(response.headers.begin(), response.headers.end());
  if (!response.is_stream) return out.set_content(response.body, response.content_type);
  out.set_chunked_content_provider(response.content_type, [exchange](auto, auto& sink) {
    const auto events = exchange.read_events();
    if (events.empty()) sink.done();
    return events.empty() || sink.write(events.data(), events.size());
  });
}

int serve(const std::string& config_file, const std::string& name, int port,
          const std::string& secret) {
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
  const auto api = std::bind_front(on_api, std::ref(node));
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
  const char* secret = std::getenv("WEBHOOK_SECRET");
  if (argc != 5 || secret == nullptr)
    throw std::runtime_error{"usage: WEBHOOK_SECRET=TEXT embedded serve CONFIG NODE PORT"};
  return payments::serve(argv[2], argv[3], std::stoi(argv[4]), secret);
} catch (const std::exception& e) {
  std::cerr << e.what() << '\n';
  return 1;
}
