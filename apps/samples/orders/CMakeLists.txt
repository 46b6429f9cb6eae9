understudy_schemas(TARGET orders_schemas FILES orders.capnp)
understudy_executable(orders SOURCES main.cpp LINK understudy::app orders_schemas)
