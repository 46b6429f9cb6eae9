// A web server with its own main(), threads and signal handling, which embeds a node.
#include <understudy/embedded.hpp>

#include <httplib.h>
#include <kj/encoding.h>
#include <openssl/hmac.h>

#include <charconv>
#include <csignal>
#include <iostream>

#include "apps/embedded/payments.capnp.h"

namespace payments {
namespace {

namespace us = understudy;

struct ledger : us::entity<Sum> {
  using messages = us::list<Credit>;

  void on(Credit::Reader credit) { edit().setCents(read().getCents() + credit.getCents()); }
};

/// Credit is no public request, so only this program can send it.
struct account : us::entity<Sum> {
  using messages = us::list<Credit>;

  void on(Credit::Reader credit) {
    if (caller().name != key()) throw us::forbidden{"the account belongs to somebody else"};
    edit().setCents(read().getCents() + credit.getCents());
    edit().setCount(read().getCount() + 1);
    send<Credit>(us::ref<ledger>{"all"}).setCents(credit.getCents());
  }
};

us::service payment_service() {
  return us::service{"payments"}.add<account>("account").add<ledger>("ledger");
}

/// Returns the HMAC-SHA256 of `body` in hexadecimal digits.
std::string signature_of(const std::string& body, const std::string& secret) {
  unsigned char digest[32];
  HMAC(EVP_sha256(), secret.data(), static_cast<int>(secret.size()),
       reinterpret_cast<const unsigned char*>(body.data()), body.size(), digest, nullptr);
  return kj::encodeHex({digest, sizeof digest}).cStr();
}

/// Handles a form such as `event=17&customer=ann&cents=250`. The sender repeats a webhook until the
/// status is below 500, and the signature makes such a retry idempotent.
int on_webhook(us::embedded_node& node, const httplib::Request& request,
               const std::string& secret) {
  const auto expected = signature_of(request.body, secret);
  const auto given = request.get_header_value("X-Signature");
  if (given.size() != expected.size() ||
      CRYPTO_memcmp(given.data(), expected.data(), given.size()) != 0)
    return 401;
  httplib::Params
      form;  // The request's own parameters include those of the URL, which are not signed.
  httplib::detail::parse_query_text(request.body, form);
  if (form.count("customer") != 1 || form.count("cents") != 1) return 400;
  const auto &customer = form.find("customer")->second, &amount = form.find("cents")->second;
  std::uint32_t cents = 0;
  if (std::from_chars(amount.data(), amount.data() + amount.size(), cents).ec != std::errc{})
    return 400;

  const us::submit_options options{
      .idempotency_key = std::stoull(expected.substr(0, 16), nullptr, 16),
      .on_behalf_of = us::principal{customer}};
  const auto result =
      node.call<Credit>(
              us::ref<account>{customer}, [&](auto credit) { credit.setCents(cents); }, options)
          .wait();
  return result.done() ? 200 : 503;
}

void show_account(us::embedded_node& node, const std::string& customer,
                  httplib::Response& response) {
  const auto own = node.read(us::ref<account>{customer});  // Both reads run at the same time.
  const auto all = node.read(us::ref<ledger>{"all"});
  response.status = own.wait().done() && all.wait().done() ? 200 : 503;
  if (response.status != 200) return;
  response.set_content("<h1>" + customer + "</h1><p>" + std::to_string(own.reply().getCount()) +
                           " payments, " + std::to_string(own.reply().getCents()) + " of " +
                           std::to_string(all.reply().getCents()) + " cents</p>\n",
                       "text/html");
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
  web.Post("/webhook", [&](const auto& request, auto& response) {
    response.status = on_webhook(node, request, secret);
  });
  web.Get("/account/([a-z]+)", [&](const auto& request, auto& response) {
    show_account(node, request.matches[1], response);
  });
  if (!web.bind_to_port("127.0.0.1", port))
    throw std::runtime_error{"cannot listen on port " + std::to_string(port)};
  const std::jthread listener{[&] { web.listen_after_bind(); }};
  while (!web.is_running()) std::this_thread::yield();  // Only then does stop() have an effect.

  int received = 0;
  sigwait(&signals, &received);
  web.stop();
  return has_failed ? 1 : 0;  // The node's destructor hands over its leaderships.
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
