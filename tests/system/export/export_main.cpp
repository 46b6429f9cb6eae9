// The read model of docs/write/flows.md. The variables of libpq, such as PGHOST, name the database.
#include <understudy/app.hpp>

#include <postgresql/libpq-fe.h>

#include <cstring>
#include <poll.h>

#include "tests/system/export/export.capnp.h"

namespace read_model {

namespace us = understudy;

struct order_table : us::effect {
  using messages = us::list<OrderChanged>;
  static constexpr bool in_order = true;

  void on(OrderChanged::Reader order) {
    const auto version = std::to_string(sequence_number());
    const char* values[] = {order.getKey().cStr(), order.getStatus().cStr(), version.c_str()};
    const char* upsert =
        "INSERT INTO orders VALUES ($1, $2, $3) ON CONFLICT (key) DO UPDATE "
        "SET status = $2, version = $3 WHERE orders.version < $3";
    if (std::strlen(values[1]) < order.getStatus().size()) throw us::rejected{"a zero byte"};

    PGconn* db = PQconnectdb(
        "connect_timeout=5 tcp_user_timeout=5000 client_encoding=UTF8 "
        "options='-c statement_timeout=5s'");
    const auto disconnect = kj::defer([db] { PQfinish(db); });
    if (PQstatus(db) != CONNECTION_OK ||
        !PQsendQueryParams(db, upsert, 3, nullptr, values, nullptr, nullptr, 0))
      throw std::runtime_error{PQerrorMessage(db)};
    while (PGresult* result = await_result(db)) {
      const auto clear = kj::defer([result] { PQclear(result); });
      // These classes of SQLSTATE blame the row: a value, a constraint, a size or a trigger.
      if (const char* state = PQresultErrorField(result, PG_DIAG_SQLSTATE))
        for (const char* blames_row : {"22", "23", "54", "P0"})
          if (std::strncmp(state, blames_row, 2) == 0) throw us::rejected{PQerrorMessage(db)};
      if (PQresultStatus(result) != PGRES_COMMAND_OK) throw std::runtime_error{PQerrorMessage(db)};
    }
  }

  // PQexecParams() would wait for a silent database without a limit.
  static PGresult* await_result(PGconn* db) {
    pollfd input{PQsocket(db), POLLIN, 0};
    while (PQisBusy(db)) {
      if (poll(&input, 1, 10'000) == 0) throw std::runtime_error{"the database is silent"};
      if (!PQconsumeInput(db)) throw std::runtime_error{PQerrorMessage(db)};
    }
    return PQgetResult(db);
  }
};

struct order : us::entity<Order> {
  using requests = us::list<SetStatus>;
  static constexpr bool public_state = true;

  void on(SetStatus::Reader request) {
    edit().setStatus(request.getStatus());
    auto changed = send<OrderChanged>(us::ref<order_table>{});
    changed.setKey(key());
    changed.setStatus(read().getStatus());
  }
};

us::service shop() {
  return us::service{"shop"}.add<order>("order").add<order_table>("order-table");
}

}  // namespace read_model

int main(int argc, char** argv) {
  return understudy::main(argc, argv, read_model::shop);
}
