// Typical beginner's mistakes. This file must fail to compile, with exactly one helpful error for
// each mistake (see package_test.cmake).
#include <understudy/plain_actor.hpp>

#include "shop.hpp"

struct with_data_member : understudy::entity<Ticket> {
  using requests = understudy::list<Hold>;
  int holds = 0;
  void on(Hold::Reader) { ++holds; }
};

struct without_handler : understudy::entity<Ticket> {
  using requests = understudy::list<Hold, Buy>;
  void on(Hold::Reader) {}
};

struct with_unlisted_send : understudy::entity<Ticket> {
  using requests = understudy::list<Hold>;
  void on(Hold::Reader) { send<Buy>(understudy::ref<customer>{"ann"}); }
};

struct without_lists : understudy::entity<Ticket> {
  void on(Hold::Reader) {}
};

struct with_unlisted_answer : understudy::entity<Ticket> {
  using requests = understudy::list<Hold>;
  void on(Hold::Reader) {}
  void on(understudy::answer<Buy>) {}
};

struct with_unlisted_handler : understudy::entity<Ticket> {
  using requests = understudy::list<Hold>;
  void on(Hold::Reader) {}
  void on(Buy::Reader, Receipt::Builder) {}
};

struct with_responder : understudy::entity<Ticket> {
  using requests = understudy::list<Hold>;
  void on(Hold::Reader, understudy::responder<Ticket>) const {}
};

struct with_coroutine : understudy::entity<Ticket> {
  using requests = understudy::list<Hold>;
  understudy::coroutine<> on(Hold::Reader) { co_return; }
};

struct with_reply_by_reference : understudy::entity<Ticket> {
  using requests = understudy::list<Hold>;
  void on(Hold::Reader, Ticket::Builder&) {}
};

struct with_wrong_reply_type : understudy::entity<Customer> {
  using messages = understudy::list<Buy, understudy::answer<Hold, Receipt>>;
  void on(Buy::Reader) { send<Hold>(understudy::ref<ticket>{"a1"}); }
  void on(understudy::answer<Hold, Receipt>) {}
};

struct with_public_answer : understudy::entity<Ticket> {
  using requests = understudy::list<understudy::answer<Buy>>;
  void on(understudy::answer<Buy>) {}
};

struct with_listed_reader : understudy::entity<Ticket> {
  using requests = understudy::list<Hold::Reader>;
  void on(Hold::Reader) {}
};

struct with_wrong_edits : understudy::entity<Customer> {
  using requests = understudy::list<Hold, Buy>;
  void on(Hold::Reader) const { edit().initTickets(1); }
  void on(Buy::Reader) { (void)understudy::append(edit().getTickets(), "a1"); }
};

struct with_private_allow : understudy::entity<Ticket> {
  using requests = understudy::list<Hold>;
  void on(Hold::Reader) {}

 private:
  bool allow(const understudy::principal&) const { return false; }
};

struct with_swapped_allow : understudy::entity<Ticket> {
  using requests = understudy::list<Hold>;
  bool allow(const understudy::principal&) const { return true; }
  bool allow(Hold::Reader, const understudy::principal&) const { return false; }
  void on(Hold::Reader) {}
};

struct with_allow_for_state : understudy::entity<Ticket> {
  using requests = understudy::list<Hold>;
  bool allow(const understudy::principal&) const { return true; }
  bool allow(const understudy::principal&, Ticket::Reader) const { return false; }
  void on(Hold::Reader) {}
};

struct with_final_allow final : understudy::entity<Ticket> {
  using requests = understudy::list<Hold>;
  bool allow(const understudy::principal&) const { return true; }
  void on(Hold::Reader) {}
};

void add_wrong_entities(understudy::service& s) {
  s.add<with_data_member>("a");
  s.add<without_handler>("b");
  s.add<with_unlisted_send>("c");
  s.add<without_lists>("d");
  s.add<with_unlisted_answer>("e");
  s.add<with_responder>("f");
  s.add<with_coroutine>("g");
  s.add<with_reply_by_reference>("h");
  s.add<with_wrong_reply_type>("i");
  s.add<with_public_answer>("j");
  s.add<with_listed_reader>("k");
  s.add<with_unlisted_handler>("l");
  s.add<with_private_allow>("m");
  s.add<with_swapped_allow>("n");
  s.add<with_allow_for_state>("o");
  s.add<with_final_allow>("p");
}

void add_wrong_record_handlers(understudy::service& s) {
  const auto key = [](Hold::Reader hold) { return hold.getCustomer(); };
  s.on<Hold, Ticket>(key, [](auto&, auto, auto) {});
  s.on<Hold, Ticket>(
      key, [n = 0](understudy::record<Ticket>&, Hold::Reader, Ticket::Builder) mutable { ++n; });
  s.on<Hold, Ticket>([](understudy::record<Ticket>&, Hold::Reader, Ticket::Builder) {});
}
