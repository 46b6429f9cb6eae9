// A shared object that awaits one call, through an embedded node or through the outside client, and
// prints the outcome.
#include <understudy/entity.hpp>
#ifdef IS_NODE
#include <understudy/embedded.hpp>
#else
#include <understudy/client.hpp>
#endif

#include <future>
#include <iostream>

#include "visits.capnp.h"

struct page : understudy::entity<Visits> {
  using requests = understudy::list<Visit>;

  void on(Visit::Reader, Visits::Builder out) {
    edit().setCount(read().getCount() + 1);
    out.setCount(read().getCount());
  }
};

understudy::coroutine<> visit_page(understudy::caller& cluster,
                                   std::promise<std::string>& outcome) {
  const auto visited = co_await cluster.call<Visit>(understudy::ref<page>{"home"});
  outcome.set_value(visited.done() ? "count " + std::to_string(visited.reply().getCount())
                                   : visited.error_message());
}

/// `argument` is the text of the node's configuration, or the address that the client calls.
extern "C" void visit(const char* argument) try {
  std::promise<std::string> outcome;
#ifdef IS_NODE
  understudy::embedded_node cluster{[] { return understudy::service{"site"}.add<page>("page"); },
                                    {.config_text = argument, .name = "a"}};
  (void)cluster.wait_until_ready(std::chrono::minutes{1});
#else
  auto cluster =
      understudy::client::from_addresses({argument}, {.timeout = std::chrono::seconds{1}});
#endif
  cluster.spawn(visit_page, cluster, std::ref(outcome));
  std::cout << outcome.get_future().get() << '\n';
} catch (const std::exception& e) {
  std::cout << e.what() << '\n';
}
